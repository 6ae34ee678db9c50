SELECT o.id AS order_id,
       item.line::int AS line,
       item.data->>'sku' AS sku,
       item.data->>'name' AS name,
       (item.data->>'quantity')::bigint AS quantity,
       (item.data->>'unit_price')::bigint AS unit_price,
       (item.data->>'quantity')::bigint * (item.data->>'unit_price')::bigint AS amount,
       o.data->>'currency' AS currency,
       o.data->>'status' AS order_status,
       o._created_at AS created_at,
       item.data->>'stocked' IS DISTINCT FROM 'false' AS stocked
FROM {order} AS o, jsonb_array_elements(o.data->'items') WITH ORDINALITY AS item (data, line)
