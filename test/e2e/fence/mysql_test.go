package fence

import (
	"database/sql"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/distlock-dev/distlock/fence"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/test/framework/database"
)

const mariadbd = "usr/sbin/mariadbd"

// The driver can count affected rows in two ways, and can write parameters into the
// statement.
func TestFence_MariaDB(t *testing.T) {
	s := database.New(t, mariadbd)
	socket := filepath.Join(s.Dir, "socket")
	server := open(t, socket, "", "")
	startMariaDB(t, s, socket, server)
	for name, params := range map[string]string{"plain": "", "foundRows": "clientFoundRows=true", "interpolated": "interpolateParams=true"} {
		t.Run(name, func(t *testing.T) {
			if _, err := server.ExecContext(t.Context(), "CREATE DATABASE "+name); err != nil {
				t.Fatal(err)
			}
			db := (&testDatabase{
				Dialect: fence.MySQL, DB: open(t, socket, name, params),
				levels:    []sql.IsolationLevel{sql.LevelReadUncommitted, sql.LevelReadCommitted, sql.LevelSerializable},
				transient: mysqlTransient,
			}).prepare(t)
			testGuarantees(t, db)
			t.Run("the documented limitation applies", func(t *testing.T) { testTruncateEndsGuard(t, db) })
			t.Run("a shell script does the same", func(t *testing.T) {
				home := t.TempDir() // with the client's options, as a user has them
				options := "[client]\nuser=root\nsocket=" + socket + "\n[mysql]\ndatabase=" + name + "\n"
				fixture.Must(t, os.WriteFile(filepath.Join(home, ".my.cnf"), []byte(options), 0o600))
				documentedScript(t, s, db, "update", "usr/bin/mariadb", "HOME="+home)
			})
		})
	}
}

// testTruncateEndsGuard shows a limitation: TRUNCATE commits the transaction, so later statements are not fenced.
func testTruncateEndsGuard(t *testing.T, d *testDatabase) {
	const resource = "truncated"
	d.newAccount(t, resource)
	tx := d.begin(t, sql.LevelDefault)
	fixture.Must(t, d.Advance(t.Context(), tx, resource, 5))
	if _, err := tx.ExecContext(t.Context(), "TRUNCATE TABLE aside"); err != nil {
		t.Fatal(err)
	}
	d.expectAccepted(t, resource, 6) // it doesn't have to wait
	if err := d.write(t.Context(), tx, resource, 5); err != nil {
		t.Errorf("the documented limitation does not apply: %v", err)
	}
	if !strings.Contains(page(t), "`TRUNCATE`") {
		t.Error("docs/services/transactions.md does not mention TRUNCATE")
	}
}

func open(t *testing.T, socket, name, params string) *sql.DB {
	t.Helper()
	db, err := sql.Open("mysql", "root@unix("+socket+")/"+name+"?"+params)
	fixture.Must(t, err)
	return db
}

func startMariaDB(t *testing.T, s database.Server, socket string, db *sql.DB) {
	t.Helper()
	data := filepath.Join(s.Dir, "data")
	s.Run(t, "usr/bin/mariadb-install-db", "--no-defaults", "--basedir="+filepath.Join(s.Root, "usr"), "--datadir="+data,
		"--auth-root-authentication-method=normal", "--skip-test-db")
	s.Start(t, db, mariadbd, "--no-defaults", "--basedir="+filepath.Join(s.Root, "usr"), "--datadir="+data,
		"--socket="+socket, "--pid-file="+filepath.Join(s.Dir, "pid"), "--skip-networking",
		"--innodb-flush-log-at-trx-commit=0", "--innodb-lock-wait-timeout=20", "--innodb-buffer-pool-size=16M")
	t.Cleanup(func() {
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	})
}

// mysqlTransient reports whether the error is ER_LOCK_DEADLOCK, ER_LOCK_WAIT_TIMEOUT or
// ER_CHECKREAD (on MariaDB with innodb_snapshot_isolation).
func mysqlTransient(err error) bool {
	var refused *mysql.MySQLError
	return errors.As(err, &refused) && slices.Contains([]uint16{1213, 1205, 1020}, refused.Number)
}
