-- Every kind of object in the manual's "SQL Commands" that the owner of a database can create, for PostgreSQL 15 and later.
--
-- These require a superuser or a right that the app lacks: access methods, base types, databases, event triggers, foreign data
-- wrappers with their servers, tables and user mappings, untrusted languages, operator classes and families, roles, subscriptions,
-- tablespaces, text search parsers and templates, and transforms.

CREATE SCHEMA "Odd; schema";
CREATE EXTENSION citext;
CREATE EXTENSION btree_gist;
CREATE EXTENSION hstore SCHEMA "Odd; schema";

CREATE COLLATION folded (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
CREATE COLLATION bytewise FROM "C";
CREATE CONVERSION to_latin FOR 'UTF8' TO 'LATIN1' FROM utf8_to_iso8859_1;

CREATE TYPE mood AS ENUM ('sad', 'it''s; fine');
ALTER TYPE mood ADD VALUE 'tired' BEFORE 'sad';
CREATE TYPE pair AS (name text COLLATE "de-x-icu", amount numeric(8, 2));
CREATE TYPE words AS RANGE (subtype = text, collation = "C", multirange_type_name = many_words);
CREATE DOMAIN positive AS int NOT NULL DEFAULT 1 CHECK (VALUE > 0);

CREATE FUNCTION twice(int) RETURNS int IMMUTABLE RETURN $1 * 2;
CREATE FUNCTION add(a int, b int DEFAULT 1) RETURNS int IMMUTABLE BEGIN ATOMIC SELECT 0; SELECT a + b; END;
CREATE FUNCTION mood_length(mood) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT length($1::text)';
CREATE FUNCTION looks_like_a_dump() RETURNS text SECURITY DEFINER SET work_mem = '5MB' LANGUAGE plpgsql AS $body$
BEGIN
RETURN $$
GRANT ALL ON x TO y;
COMMIT;
\connect other
$$;
END $body$;
CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.touched = NEW.touched + 1; RETURN NEW; END';
CREATE FUNCTION nothing() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
CREATE PROCEDURE finish(INOUT n int) LANGUAGE plpgsql AS $$
BEGIN
COMMIT;
END $$;
CREATE AGGREGATE total(int) (sfunc = add, stype = int, initcond = '0');
CREATE OPERATOR <+> (function = add, leftarg = int, rightarg = int, commutator = <+>);
CREATE CAST (mood AS int) WITH FUNCTION mood_length AS ASSIGNMENT;

CREATE TEXT SEARCH DICTIONARY plain (template = simple, stopwords = english);
CREATE TEXT SEARCH CONFIGURATION search (copy = english);
ALTER TEXT SEARCH CONFIGURATION search ALTER MAPPING FOR asciiword WITH plain;

CREATE SEQUENCE unused START 5;
CREATE SEQUENCE countdown AS smallint INCREMENT -2 MINVALUE -100 MAXVALUE 100 CYCLE;
CREATE SEQUENCE rewound;
CREATE UNLOGGED SEQUENCE tickets;
SELECT nextval('countdown'), nextval('countdown'), setval('rewound', 40, false), setval('tickets', 7);

CREATE TABLE customers (
    id int GENERATED ALWAYS AS IDENTITY (START 10) PRIMARY KEY,
    number serial UNIQUE NULLS NOT DISTINCT,
    name text COLLATE folded UNIQUE,
    email citext,
    doubled int GENERATED ALWAYS AS (twice(id)) STORED,
    gone int,
    touched int DEFAULT 0,
    note text COMPRESSION pglz
) WITH (fillfactor = 70, autovacuum_enabled = false);
ALTER TABLE customers DROP gone, ALTER note SET STORAGE EXTERNAL, ALTER name SET STATISTICS 50, ALTER email SET (n_distinct = 5);
CREATE TRIGGER touch BEFORE INSERT OR UPDATE ON customers FOR EACH ROW EXECUTE FUNCTION touch();
CREATE TRIGGER disabled AFTER UPDATE ON customers REFERENCING NEW TABLE AS changed EXECUTE FUNCTION nothing();
ALTER TABLE customers DISABLE TRIGGER disabled, CLUSTER ON customers_pkey, REPLICA IDENTITY FULL;
CREATE CONSTRAINT TRIGGER late AFTER DELETE ON customers INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION nothing();
INSERT INTO customers (name, email, note) VALUES ('O''Neil', 'A@b.test', E'\\.\nDROP TABLE x;\r\t😀'), ('O’Brien', NULL, repeat('long', 5000));

CREATE TABLE "Odd; schema"."every ""type""" (
    m mood, p pair, w words, ws many_words, d positive, a int[][], j json, jb jsonb, x xml, b bytea, bits varbit, f float8, n numeric,
    cash money, t timestamptz, i interval, u uuid, ip inet, place point, v tsvector, q tsquery, h "Odd; schema".hstore, r regclass, lo oid
);
INSERT INTO "Odd; schema"."every ""type""" VALUES (
    'tired', ('ä', 1.5), '[a,m)', '{[a,b),[x,z]}', 3, '[0:1][1:1]={{1},{NULL}}', '{"a":  1}', '{"b": [null]}', 'text <a/>', '\x00ff', '101',
    0.1::float8 + 0.2, 'NaN', 12.34, 'infinity', '-1 year 2 days', gen_random_uuid(), '::1/64', '(1,2)', to_tsvector('search', 'the cats'),
    'a & !b', 'k=>v', 'customers', lo_from_bytea(70000, '\x00010203')
);
SELECT lo_create(70001), lo_from_bytea(70002, convert_to(repeat('large', 10000), 'UTF8'));

CREATE TABLE bookings (
    customer int REFERENCES customers ON DELETE CASCADE DEFERRABLE,
    during int4range,
    state text,
    EXCLUDE USING gist (customer WITH =, during WITH &&)
);
INSERT INTO bookings VALUES (10, '[1,5)', 'old');
ALTER TABLE bookings ADD CONSTRAINT newer CHECK (state <> 'old') NOT VALID;
ALTER TABLE bookings ADD CONSTRAINT words CHECK (state <> 'never DROP DEFAULT') NOT VALID;
CREATE TABLE typed OF pair;
CREATE TABLE no_columns ();
INSERT INTO no_columns DEFAULT VALUES;
CREATE TABLE copied AS SELECT name FROM customers;

CREATE INDEX ON customers (lower(note) text_pattern_ops DESC NULLS LAST) INCLUDE (id) WHERE id < 0;
CREATE INDEX ON customers USING hash (email);
CREATE INDEX ON customers USING brin (id) WITH (pages_per_range = 4);
CREATE INDEX ON "Odd; schema"."every ""type""" USING gin (jb, v);
CREATE INDEX ON "Odd; schema"."every ""type""" USING spgist (place);
CREATE STATISTICS related (dependencies, mcv) ON id, (number + 1) FROM customers;
ALTER STATISTICS related SET STATISTICS 20;

CREATE TABLE events (name text, kind int, PRIMARY KEY (name, kind)) PARTITION BY RANGE (name);
CREATE TABLE events_early PARTITION OF events FOR VALUES FROM (MINVALUE) TO ('m') PARTITION BY LIST (kind);
CREATE TABLE events_early_1 PARTITION OF events_early FOR VALUES IN (1, 2);
CREATE TABLE events_other PARTITION OF events DEFAULT PARTITION BY HASH (kind);
CREATE TABLE events_other_0 PARTITION OF events_other FOR VALUES WITH (MODULUS 2, REMAINDER 0);
CREATE UNLOGGED TABLE events_other_1 PARTITION OF events_other FOR VALUES WITH (MODULUS 2, REMAINDER 1);
CREATE TRIGGER inherited AFTER INSERT ON events FOR EACH ROW EXECUTE FUNCTION nothing();
INSERT INTO events SELECT 'z', generate_series(1, 8) UNION ALL SELECT 'a', 1;

CREATE TABLE animals (name text DEFAULT 'none', CHECK (name <> '') NO INHERIT);
CREATE TABLE pets (keeper text);
CREATE TABLE cats (lives int) INHERITS (animals, pets);
ALTER TABLE ONLY cats ALTER name DROP DEFAULT;
ALTER TABLE ONLY cats ALTER keeper SET DEFAULT 'change OWNER TO me';
INSERT INTO animals VALUES ('fox');
INSERT INTO cats VALUES ('Tom', 'Ann', 9);

CREATE UNLOGGED TABLE sessions (
    id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    customer int REFERENCES customers,
    parent int REFERENCES sessions,
    doubled int GENERATED ALWAYS AS (id * 2) STORED,
    touched int DEFAULT 0
);
CREATE TRIGGER touch BEFORE INSERT ON sessions FOR EACH ROW EXECUTE FUNCTION touch();
INSERT INTO sessions (customer, parent) VALUES (10, 2), (11, 1);

CREATE VIEW recent WITH (security_barrier, security_invoker) AS SELECT id, name FROM customers WHERE id > 10 WITH CHECK OPTION;
CREATE RECURSIVE VIEW numbers (n) AS SELECT 1 UNION ALL SELECT n <+> 1 FROM numbers WHERE n < 3;
CREATE TRIGGER instead INSTEAD OF INSERT ON numbers FOR EACH ROW EXECUTE FUNCTION nothing();
CREATE MATERIALIZED VIEW totals AS SELECT total(id) FROM customers;
CREATE UNIQUE INDEX ON totals (total);
CREATE MATERIALIZED VIEW not_filled AS SELECT 1 AS one WITH NO DATA;
CREATE RULE forward AS ON INSERT TO copied DO ALSO (INSERT INTO pets VALUES (NEW.name); NOTIFY copied);

CREATE TABLE secrets (tenant text, secret text);
INSERT INTO secrets VALUES ('mine', 'a'), ('theirs', 'b');
CREATE POLICY own ON secrets TO CURRENT_USER USING (tenant = 'mine');
CREATE POLICY filled ON secrets AS RESTRICTIVE FOR INSERT WITH CHECK (secret <> '');
ALTER TABLE secrets ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;

CREATE PUBLICATION changes FOR TABLE customers, bookings (customer, state) WHERE (customer > 0) WITH (publish = 'insert');
CREATE PUBLICATION "empty one";

COMMENT ON DATABASE :"DBNAME" IS E'The shop''s data;\nDROP nothing';
COMMENT ON SCHEMA public IS 'Most things';
COMMENT ON SCHEMA "Odd; schema" IS 'The rest';
COMMENT ON TABLE customers IS E'Two lines;\nGRANT a wish;';
COMMENT ON COLUMN customers.name IS '-- $$';
COMMENT ON CONSTRAINT newer ON bookings IS 'Not for old rows';
COMMENT ON FUNCTION twice IS 'Doubles';
COMMENT ON LARGE OBJECT 70000 IS 'Four bytes';
COMMENT ON POLICY own ON secrets IS 'One tenant';
COMMENT ON PUBLICATION changes IS 'For reports';

ALTER DATABASE :"DBNAME" SET search_path = public, "Odd; schema";
ALTER DATABASE :"DBNAME" SET application_name = 'it''s; me';
ALTER ROLE CURRENT_USER IN DATABASE :"DBNAME" SET work_mem = '7MB';
