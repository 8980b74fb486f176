-- Parcels now record which documents were printed (`ParcelPrinted`, `PrintoutsDiscarded`), and `CheckRequested` has the
-- cause `label`. Older workers can read none of these. The item for a missing label file has a new text.

UPDATE checkpoints SET position = 0
WHERE model = 'attention' AND position IS NOT NULL AND EXISTS (SELECT FROM attention_items_v1 WHERE kind = 'label_file');

SELECT end_older_processes();
