-- Data for two checks of `doctor`: subscriptions that lag, and workers that run different custom steps or rules.

ALTER TABLE subscriptions ADD COLUMN is_scheduled boolean NOT NULL DEFAULT false;
ALTER TABLE holders ADD COLUMN shop_code jsonb;

COMMENT ON COLUMN subscriptions.is_scheduled IS 'the latest consumer called catch_up, so some lag is normal';
COMMENT ON COLUMN holders.shop_code IS 'a worker''s custom steps and business rules, described by setting name';
