-- One SKU from each third, so they differ and ascend.
\set sku1 random(1, :skus / 3)
\set sku2 random(:skus / 3 + 1, 2 * :skus / 3)
\set sku3 random(2 * :skus / 3 + 1, :skus)
\set units1 random(1, 3)
\set units2 random(1, 3)
\set units3 random(1, 3)
\set price1 random(199, 19999)
\set price2 random(199, 19999)
\set price3 random(199, 19999)
\set buyer random(100000000, 999999999)
\set house random(1, 9999)
\set zip random(10000, 99999)
SELECT open_basket(ARRAY[:sku1, :sku2, :sku3]::int[], ARRAY[:units1, :units2, :units3]::int[],
  ARRAY[:price1, :price2, :price3]::int[], :buyer, :house, :zip) AS id \gset
SELECT settle_basket(:id, ARRAY[:sku1, :sku2, :sku3]::int[], ARRAY[:units1, :units2, :units3]::int[]);
