SELECT id,
       data->>'sku' AS sku,
       (data->>'on_hand')::bigint AS on_hand,
       (data->>'reserved')::bigint AS reserved,
       (data->>'available')::bigint AS available,
       (data->>'committed')::bigint AS committed,
       (data->>'backordered')::bigint AS backordered,
       (data->>'backorder_limit')::bigint AS backorder_limit,
       (data->>'unshipped')::bigint AS unshipped,
       coalesce((data->>'returned')::bigint, 0) AS returned,
       updated_at,
       version,
       data
FROM stock_data
