-- Workers report the services whose calls wait for the concurrency limit, so that `doctor` can name the bottleneck.

ALTER TABLE holders ADD COLUMN saturated_services jsonb NOT NULL DEFAULT '[]';
