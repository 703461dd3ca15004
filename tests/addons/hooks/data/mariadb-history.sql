-- System-versioned tables as mariadb-dump writes them. The rows 1 are current in MariaDB 10.11, and the rows 2 in 11.8.
CREATE TABLE `implicit` (
  `id` int(11) DEFAULT NULL,
  `note` text DEFAULT NULL
) ENGINE=InnoDB WITH SYSTEM VERSIONING;
/*!40103 SET TIME_ZONE='+00:00' */;
/*M!101100 SET @old_system_versioning_insert_history=@@session.system_versioning_insert_history, @@session.system_versioning_insert_history=1 */;
INSERT INTO `implicit` (`id`, `note`, row_start, row_end) VALUES (1,'2038-01-19 03:14:07.999999','2024-01-01 00:00:00.000000','2038-01-19 03:14:07.999999'),
(2,'2106-02-07 06:28:15.999999','2024-01-01 00:00:00.000000','2106-02-07 06:28:15.999999'),
(3,NULL,'2024-01-01 00:00:00.000000','2024-02-01 00:00:00.000000');
/*M!101100 SET system_versioning_insert_history=@old_system_versioning_insert_history */;
CREATE TABLE `explicit` (
  `note` text DEFAULT NULL,
  `since` timestamp(6) GENERATED ALWAYS AS ROW START,
  `until` timestamp(6) GENERATED ALWAYS AS ROW END,
  `id` int(11) DEFAULT NULL,
  PERIOD FOR SYSTEM_TIME (`since`, `until`)
) ENGINE=InnoDB WITH SYSTEM VERSIONING;
/*M!101100 SET @old_system_versioning_insert_history=@@session.system_versioning_insert_history, @@session.system_versioning_insert_history=1 */;
INSERT INTO `explicit` VALUES
('a\',b\\','2024-01-01 00:00:00.000000','2038-01-19 03:14:07.999999',1),
(',','2024-01-01 00:00:00.000000','2106-02-07 06:28:15.999999',2);
/*M!101100 SET system_versioning_insert_history=@old_system_versioning_insert_history */;
-- Dump completed
