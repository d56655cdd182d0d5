use super::{
    RESTORE, back_up, deploy, refuses_edited, restore_beside, restore_file, send, start,
    survives_kills, undo,
};
use crate::stage::{Stage, assert_fails, stdout};

const COMMON: &str = "-e MYSQL_UNIX_PORT=/tmp/socket -e MYSQL_HOST=db";
const OFFICIAL: &str = "-e MYSQL_ROOT_PASSWORD_FILE=/site/password -e MYSQL_USER=app -e MYSQL_PASSWORD=first box sh /site/mysql.sh official";
const SHOP: &str = r"USE shop;
CREATE TABLE orders (id int AUTO_INCREMENT PRIMARY KEY, note text, raw blob, CONSTRAINT positive CHECK (note <> ''));
CREATE TABLE items (id int, CONSTRAINT of_order FOREIGN KEY (id) REFERENCES orders (id));
INSERT INTO orders (note, raw) VALUES ('日本語😀;\nUSE `x`;\r\n', 0xff000a0d27), (REPEAT('x', 60000), NULL); INSERT INTO items VALUES (1);
CREATE VIEW z_inner AS SELECT COUNT(*) n FROM orders; CREATE VIEW totals AS SELECT n FROM z_inner;
CREATE EVENT nightly ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO DELETE FROM items;
DELIMITER //
CREATE PROCEDURE fill() BEGIN
INSERT INTO `items` VALUES (2);
END//
";
/// What needs root.
const MORE: &str = r"CREATE TRIGGER shop.mark BEFORE INSERT ON shop.orders FOR EACH ROW SET NEW.note = CONCAT('!', NEW.note);
CREATE DATABASE `it's` CHARACTER SET latin1; USE `it's`; CREATE TABLE second (id int, FOREIGN KEY (id) REFERENCES shop.orders (id));
INSERT INTO second VALUES (1); CREATE ROLE reading; GRANT SELECT ON second TO reading; CREATE USER reader IDENTIFIED BY 'reader'; GRANT reading TO reader;
/*!80000 SET DEFAULT ROLE reading TO reader */; /*M! SET DEFAULT ROLE reading FOR reader */; GRANT EXECUTE ON PROCEDURE shop.fill TO reader;
CREATE TABLE gone (id int); GRANT SELECT ON gone TO reader; DROP TABLE gone;
/*M! CREATE SEQUENCE numbers */; /*M! CREATE TABLE numbered (id int DEFAULT NEXTVAL(numbers)) */; /*M! INSERT INTO numbered VALUES () */;
";
const DATA: &str = "SELECT id, SHA2(note, 256), HEX(raw) FROM shop.orders; SELECT * FROM shop.totals, shop.items;
SELECT schema_name, default_character_set_name FROM information_schema.schemata WHERE schema_name IN ('shop', 'it''s') ORDER BY 1;
SELECT table_name FROM information_schema.tables WHERE table_schema IN ('shop', 'it''s') ORDER BY 1;
SELECT constraint_name, unique_constraint_schema FROM information_schema.referential_constraints WHERE constraint_schema IN ('shop', 'it''s') ORDER BY 1;
SELECT event_name FROM information_schema.events; SELECT trigger_name FROM information_schema.triggers WHERE trigger_schema = 'shop';
SELECT routine_name FROM information_schema.routines WHERE routine_schema = 'shop'";
const MIGRATION: &str = "USE shop; INSERT INTO orders (note) VALUES ('new'); CALL fill;
    CREATE TABLE IF NOT EXISTS later (id int, FOREIGN KEY (id) REFERENCES orders (id))";

struct Server {
    stage: Stage,
    /// The option that sets the image's `PATH`.
    path: String,
    client: &'static str,
}

impl Server {
    fn deploy(&self, arguments: &str) {
        deploy(
            &self.stage,
            "mysql",
            &format!("{} {COMMON} {arguments}", self.path),
        );
    }

    fn login(&self, user: &str, password: &str) -> String {
        let options = "-h localhost -N --default-character-set=utf8mb4";
        format!(
            "env MYSQL_PWD={password} {} {options} -u {user}",
            self.client
        )
    }

    fn wait(&self) {
        let client = self.login("tester", "tester");
        (self.stage.repository).wait_until(&format!(
            "dexec db {client} -e 'SELECT @@skip_networking' | grep -x 0"
        ));
    }

    #[track_caller]
    fn sql(&self, user: &str, password: &str, statements: &str) -> String {
        stdout(send(&self.stage, &self.login(user, password), statements))
    }

    #[track_caller]
    fn admin(&self, statements: &str) -> String {
        self.sql("tester", "tester", statements)
    }

    #[track_caller]
    fn migrate(&self, password: &str) {
        self.sql("app", password, MIGRATION);
    }

    fn with_root(&self, dumper: &str) -> String {
        let (stage, host, data) = (&self.stage, &self.stage.repository, || self.admin(DATA));
        self.deploy(&format!(
            "--mount src=a,dst=/data -e DATA=/data/db {OFFICIAL}"
        ));
        self.wait();
        self.sql("app", "first", SHOP);
        self.admin(MORE);
        back_up(stage);
        let saved = data();

        self.admin("ALTER USER app IDENTIFIED BY 'second'; DROP EVENT shop.nightly; ALTER DATABASE shop CHARACTER SET ascii");
        self.migrate("second");
        let damaged = data();
        let blocker = format!(
            "{} shop -e 'BEGIN; SELECT * FROM orders; DO SLEEP(999)'",
            self.login("app", "second")
        );
        stage.worker.sh(&format!(
            "docker exec -d $(docker ps -q -f name=db) {blocker}"
        ));
        let messages = host.sh(RESTORE);
        assert_eq!(data(), saved);
        self.migrate("second");
        undo(stage, &messages);
        self.wait();
        assert_eq!(data(), damaged);

        refuses_edited(stage, "$d", "truncated");
        refuses_edited(stage, "s/^CREATE TABLE `orders`/& x/", "ERROR 1064");
        refuses_edited(stage, "s/PROCEDURE `fill`()/& x/", "the data is unchanged");
        stdout(restore_beside(stage, Some("shop"), "copy"));
        assert_eq!(
            self.admin("SELECT * FROM copy.totals; DROP DATABASE copy"),
            "2"
        );
        assert_eq!(data(), damaged);
        self.sql("reader", "reader", "CALL shop.fill");

        // A view whose table is gone cannot be dumped, which must not prevent a restore.
        self.admin("SET foreign_key_checks = 0; DROP TABLE shop.orders");
        assert_fails(host.output("hive-backup.sh -l db"), "failed backups: db");
        host.sh(RESTORE);
        let actions = ["1 clean", "1 load", "1 definitions*", "1 switch", "2 clean"];
        survives_kills(stage, &actions, &|| self.migrate("second"), &data);
        assert_eq!(data(), saved);
        assert_eq!(self.admin("SHOW DATABASES LIKE 'hive%'"), "");

        // What the command of release 0.5.0 wrote. It has no events.
        let old = "backup-db-20260101000000.sql";
        host.sh(&format!(
            "dexec db env MYSQL_PWD=tester {dumper} -h localhost -u tester --single-transaction --no-tablespaces --routines \
             --add-drop-database --databases shop >/home/admin/backup/{old}"
        ));
        self.migrate("second");
        stdout(restore_file(stage, old));
        assert_eq!(self.admin("SELECT * FROM shop.totals"), "2");
        saved
    }

    /// Restores without waiting for the server, and checks what its accounts may do.
    fn restores_into_new(&self, arguments: &str, saved: &str) {
        self.deploy(&format!("-e DATA=/tmp/db {arguments}"));
        self.stage.repository.sh(RESTORE);
        assert_eq!(self.admin(DATA), saved);
        self.stage.repository.sh("hive-backup.sh -l db");
        self.migrate("first");
        assert_eq!(
            self.sql(
                "reader",
                "reader",
                "CALL shop.fill; SELECT * FROM `it's`.second"
            ),
            "1"
        );
        self.admin("/*M! INSERT INTO `it's`.numbered VALUES () */; DO 0");
    }

    fn without_root(&self) {
        let (stage, host, data) = (&self.stage, &self.stage.repository, || self.admin(DATA));
        self.deploy("-e DATA=/tmp/db -e MYSQL_RANDOM_ROOT_PASSWORD=1 -e MYSQL_USER=app -e MYSQL_PASSWORD=first box sh /site/mysql.sh official");
        self.wait();
        self.sql("app", "first", SHOP);
        back_up(stage);
        survives_kills(stage, &["1 replace*"], &|| self.migrate("first"), &data);
        self.migrate("first");
        let before = data();
        refuses_edited(
            stage,
            "s/^CREATE TABLE `orders`/& x/",
            "the data is unchanged",
        );
        assert_eq!(data(), before);
        assert_fails(restore_beside(stage, None, "copy"), "only root");
        self.admin("CREATE DATABASE hidden");
        assert_fails(
            host.output("hive-backup.sh -l db"),
            "cannot read all 2 databases",
        );
        self.admin("ALTER USER app IDENTIFIED BY 'other'");
        assert_fails(
            host.output("hive-backup.sh -l db"),
            "has a login that works",
        );
    }
}

#[test]
#[ignore = "suite dumps"]
fn mysql_makes_the_round_trips() {
    let Some(stage) = start(&["a"], 600) else {
        return;
    };
    let path = match hive_testkit::databases::mysql() {
        Ok(directory) => format!("-e PATH=/site/bash:{}/bin:/bin", directory.display()),
        Err(reason) => return hive_testkit::skip(reason),
    };
    let server = Server {
        stage,
        path,
        client: "mysql",
    };
    let saved = server.with_root("mysqldump");
    server.restores_into_new(OFFICIAL, &saved);
    server.without_root();
}

#[test]
#[ignore = "suite dumps"]
fn mariadb_makes_the_round_trips() {
    let Some(stage) = start(&["a"], 400) else {
        return;
    };
    let path = "-e PATH=/usr/sbin:/usr/bin:/bin".into();
    let server = Server {
        stage,
        path,
        client: "mariadb",
    };
    let saved = server.with_root("mariadb-dump");
    for arguments in [
        "-e FILE__MYSQL_ROOT_PASSWORD=/site/password -e MYSQL_PASSWORD=first box sh /site/mysql.sh linuxserver",
        "-e MARIADB_ROOT_USER=boss -e MARIADB_ROOT_PASSWORD=x -e MARIADB_PASSWORD=first -e MARIADB_PORT_NUMBER=3307 box sh /site/mysql.sh bitnami",
    ] {
        server.restores_into_new(arguments, &saved);
    }
    server.without_root();
}
