SELECT split_part(id, ':', 1) AS collection,
       substr(id, strpos(id, ':') + 1) AS id,
       updated_at,
       version,
       data
FROM document
