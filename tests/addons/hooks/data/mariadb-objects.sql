-- Every kind of object that a MariaDB database can contain. Comments of the form /*M!110700 ... */ require that version.
ALTER DATABASE CHARACTER SET latin1 COLLATE latin1_german2_ci COMMENT 'the shop''s \\ café';

-- Column types
CREATE TABLE numbers (
    id int AUTO_INCREMENT PRIMARY KEY, a tinyint, b smallint unsigned, c mediumint zerofill, d bigint unsigned, e decimal(65, 30),
    f float, g double, h bit(64), i boolean
) AUTO_INCREMENT = 500;
SET STATEMENT sql_mode = 'NO_AUTO_VALUE_ON_ZERO' FOR INSERT INTO numbers VALUES
    (0, -128, 65535, 7, 18446744073709551615, 1.000000000000000000000000000001, 1.5, 0.1e0 + 0.2e0, 0xff00275c0a0d1a80, true),
    (1, NULL, NULL, NULL, NULL, NULL, NULL, 1.7976931348623157e308, NULL, NULL);
CREATE TABLE strings (
    a char(5), b varchar(200), c tinytext, d text, e mediumtext COMPRESSED, f longtext, g binary(3), h varbinary(9), i tinyblob,
    j blob, k mediumblob, l longblob, m enum('x', 'it''s'), n set('p', 'q'), o json, p inet4, q inet6, r uuid,
    s varchar(9) CHARACTER SET latin1, t varchar(9) CHARACTER SET utf16, u varchar(9) CHARACTER SET sjis,
    v varchar(9) COLLATE utf8mb4_bin DEFAULT 'é' COMMENT 'café'
) CHARACTER SET utf8mb4 COMMENT 'text and bytes';
INSERT INTO strings VALUES (
    'é', 'DEFINER=`a`@`b` utf8mb4_0900_ai_ci nextval(`shop`.`s`)', '', 'a\r\nUSE `other`;\n\0\Z\\''"😀', REPEAT('z', 5000), 'NULL',
    0x00ff, 0x275c00, '', 0xc328, 0x0d0a, REPEAT(0xfe, 70000), 'it''s', 'p,q', '{"a": [1, "😀"]}', '192.0.2.1', '2001:db8::1',
    '123e4567-e89b-12d3-a456-426614174000', 'ü€', '😀', '表', DEFAULT
);
CREATE TABLE times (a date, b time(6), c datetime(6), d timestamp(6) NULL ON UPDATE CURRENT_TIMESTAMP(6), e year);
INSERT INTO times VALUES
    ('9999-12-31', '-838:59:59.999999', '1000-01-01 00:00:00.000001', '2024-10-27 01:30:00.5', 2155),
    ('0000-00-00', '00:00', '2024-00-00', NULL, 0);
CREATE TABLE shapes (
    a point NOT NULL, b linestring, c polygon, d multipoint, e multilinestring, f multipolygon, g geometrycollection, h geometry,
    SPATIAL INDEX (a)
);
INSERT INTO shapes VALUES (
    ST_GeomFromText('POINT(0.1 2)', 4326), ST_GeomFromText('LINESTRING(0 0, 1 1)'), ST_GeomFromText('POLYGON((0 0, 1 0, 1 1, 0 0))'),
    ST_GeomFromText('MULTIPOINT(0 0, 1 1)'), ST_GeomFromText('MULTILINESTRING((0 0, 1 1))'),
    ST_GeomFromText('MULTIPOLYGON(((0 0, 1 0, 1 1, 0 0)))'), ST_GeomFromText('GEOMETRYCOLLECTION(POINT(1 1))'), POINT(3, 4)
);
/*M!110700 CREATE TABLE embeddings (id int PRIMARY KEY, v vector(2) NOT NULL, VECTOR INDEX (v)) */;
/*M!110700 INSERT INTO embeddings VALUES (1, VEC_FromText('[0.12345678, 2]')) */;

-- Sequences
CREATE SEQUENCE tickets START WITH 100 INCREMENT BY 5 NOCACHE;
CREATE SEQUENCE wheel MINVALUE 1 MAXVALUE 2 NOCACHE CYCLE ENGINE = Aria;
DO NEXTVAL(wheel);

-- Constraints, indexes, defaults and generated columns
CREATE TABLE parents (
    id int PRIMARY KEY DEFAULT NEXTVAL(tickets), code int DEFAULT (1000 + NEXTVAL(tickets) + LASTVAL(tickets)),
    name varchar(50) NOT NULL CHECK (name <> ''), story text, secret int INVISIBLE,
    doubled int AS (LENGTH(name) * 2) STORED, shouted varchar(50) AS (UPPER(name)) VIRTUAL,
    UNIQUE (story), INDEX (name(3) DESC) COMMENT 'prefix', INDEX (shouted), INDEX (secret) IGNORED
);
INSERT INTO parents (name, story, secret) VALUES ('Ada', 'once', 42);
CREATE TABLE children (
    id int PRIMARY KEY, parent int, sibling int, CONSTRAINT positive CHECK (id > 0),
    FOREIGN KEY (parent) REFERENCES parents (id) ON DELETE CASCADE, FOREIGN KEY (sibling) REFERENCES children (id) ON DELETE SET NULL
);
INSERT INTO children VALUES (2, 100, NULL), (1, 100, 2);
SET STATEMENT check_constraint_checks = 0 FOR INSERT INTO children VALUES (-1, 100, NULL);
CREATE TABLE articles (id int PRIMARY KEY, body text, FULLTEXT (body));
INSERT INTO articles VALUES (1, 'searchable words'), (2, 'something else');
CREATE TABLE `odd ``name`` é.;` (`a b` int);
INSERT INTO `odd ``name`` é.;` VALUES (1);

-- Storage engines and row formats
CREATE TABLE in_aria (a int, b text, FULLTEXT (b)) ENGINE = Aria TRANSACTIONAL = 1;
CREATE TABLE in_myisam (a int, INDEX (a)) ENGINE = MyISAM;
CREATE TABLE in_merge (a int, INDEX (a)) ENGINE = MRG_MyISAM UNION = (in_myisam) INSERT_METHOD = LAST;
CREATE TABLE in_csv (a int NOT NULL) ENGINE = CSV;
-- Its rows do not survive a restart.
CREATE TABLE in_memory (a int, INDEX USING HASH (a)) ENGINE = MEMORY;
CREATE TABLE row_compressed (a int) ROW_FORMAT = COMPRESSED KEY_BLOCK_SIZE = 4;
CREATE TABLE page_compressed (a int) PAGE_COMPRESSED = 1;
INSERT INTO in_aria VALUES (1, 'words');
INSERT INTO in_merge VALUES (2);
INSERT INTO in_csv VALUES (3);
INSERT INTO row_compressed VALUES (4);
INSERT INTO page_compressed VALUES (5);

-- Partitions
CREATE TABLE by_range (a int) PARTITION BY RANGE (a) SUBPARTITION BY HASH (a) SUBPARTITIONS 2
    (PARTITION low VALUES LESS THAN (10), PARTITION high VALUES LESS THAN MAXVALUE);
CREATE TABLE by_list (a char(2)) PARTITION BY LIST COLUMNS (a) (PARTITION here VALUES IN ('de'), PARTITION elsewhere DEFAULT);
CREATE TABLE by_key (a int PRIMARY KEY) PARTITION BY LINEAR KEY () PARTITIONS 2;
INSERT INTO by_range VALUES (1), (20);
INSERT INTO by_list VALUES ('de'), ('fr');
INSERT INTO by_key VALUES (1), (2);

-- Temporal tables
CREATE TABLE prices (id int PRIMARY KEY, cents int, views int WITHOUT SYSTEM VERSIONING) WITH SYSTEM VERSIONING;
CREATE TABLE rates (
    cents int, since timestamp(6) AS ROW START, until timestamp(6) AS ROW END, PERIOD FOR SYSTEM_TIME (since, until)
) WITH SYSTEM VERSIONING PARTITION BY SYSTEM_TIME (PARTITION past HISTORY, PARTITION present CURRENT);
CREATE TABLE bookings (room int, arrival date, departure date, PERIOD FOR stay (arrival, departure), UNIQUE (room, stay WITHOUT OVERLAPS))
    WITH SYSTEM VERSIONING;
INSERT INTO prices VALUES (1, 10, 0), (2, 20, 0);
UPDATE prices SET cents = 11 WHERE id = 1;
DELETE FROM prices WHERE id = 2;
INSERT INTO rates (cents) VALUES (1);
UPDATE rates SET cents = 2;
INSERT INTO bookings VALUES (1, '2024-01-01', '2024-02-01');
DELETE FROM bookings FOR PORTION OF stay FROM '2024-01-10' TO '2024-01-20';

-- Stored programs
CREATE TABLE audit (note varchar(50));
DELIMITER //
CREATE FUNCTION twice(n int) RETURNS int DETERMINISTIC COMMENT 'doubles' RETURN n * 2//
CREATE AGGREGATE FUNCTION product(n int) RETURNS int
BEGIN
    DECLARE result int DEFAULT 1;
    DECLARE CONTINUE HANDLER FOR NOT FOUND RETURN result;
    LOOP
        FETCH GROUP NEXT ROW;
        SET result = result * n;
    END LOOP;
END//
CREATE PROCEDURE explain_setup(OUT steps text) SQL SECURITY INVOKER
BEGIN
    -- A comment is part of the definition.
    /* So are lines that look like the statements of a dump. */
    SET steps = '
CREATE DATABASE demo;
USE `demo`;
USE `other`;
';
END//
CREATE TRIGGER second_note AFTER INSERT ON articles FOR EACH ROW INSERT INTO audit VALUES ('second')//
CREATE TRIGGER first_note AFTER INSERT ON articles FOR EACH ROW PRECEDES second_note
BEGIN
    # The order of triggers matters.
    INSERT INTO audit VALUES ('first');
END//
SET time_zone = '+02:00'//
CREATE EVENT nightly ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01 03:00' COMMENT 'cleans up' DO BEGIN DELETE FROM audit; END//
CREATE EVENT once ON SCHEDULE AT '2037-01-01' ON COMPLETION PRESERVE DISABLE DO DELETE FROM audit//
-- These modes change how a dump quotes names.
SET sql_mode = ANSI//
CREATE TRIGGER quoted BEFORE UPDATE ON "articles" FOR EACH ROW SET NEW."body" = NEW."body" || '!'//
CREATE EVENT quoted ON SCHEDULE AT '2037-01-01' DO DELETE FROM "audit"//
CREATE FUNCTION quoted() RETURNS int RETURN (SELECT count(*) FROM "audit")//
SET sql_mode = ORACLE//
CREATE PACKAGE tools AS FUNCTION answer RETURN int; END//
CREATE PACKAGE BODY tools AS FUNCTION answer RETURN int AS BEGIN RETURN 42; END; END//
SET sql_mode = DEFAULT//
DELIMITER ;

-- Views
CREATE ALGORITHM = MERGE VIEW named AS SELECT id, name FROM parents WHERE id > 0 WITH CASCADED CHECK OPTION;
CREATE SQL SECURITY INVOKER VIEW a_view_of_a_view AS SELECT twice(id) AS id FROM named;
CREATE VIEW counted AS WITH RECURSIVE n AS (SELECT 1 AS i UNION SELECT i + 1 FROM n WHERE i < 3) SELECT i, sum(i) OVER () AS total FROM n;
CREATE VIEW last_ticket AS SELECT LASTVAL(tickets) AS ticket, name FROM parents;
CREATE VIEW all_prices AS SELECT cents FROM prices FOR SYSTEM_TIME ALL;
CREATE VIEW unpacked AS SELECT j.n FROM (strings JOIN JSON_TABLE(strings.o, '$.a[0]' COLUMNS (n int PATH '$')) AS j);

-- Routines remember the default collation that the database had when they were created.
ALTER DATABASE CHARACTER SET utf8mb4 COLLATE utf8mb4_unicode_ci;
CREATE FUNCTION greeting() RETURNS varchar(9) RETURN 'café😀';
