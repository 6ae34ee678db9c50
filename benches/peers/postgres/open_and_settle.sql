\set sku random(1, :skus)
SELECT open_order(:sku) AS id \gset
SELECT settle_order(:id, :sku);
