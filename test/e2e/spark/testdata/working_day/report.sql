-- Copies the lines of its due time from the directory ${sales} to ${log}. They exist only after that run of sales.sql.
SET due=unix_timestamp(TIMESTAMP '${env:HEARTH_SCHEDULED_TIME}');

CREATE TABLE runs (line STRING) USING text LOCATION '${log}';
INSERT INTO runs SELECT value FROM text.`${sales}` WHERE startswith(value, concat(${due}, ' '));
