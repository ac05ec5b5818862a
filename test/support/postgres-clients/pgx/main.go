// Prints what pgx sees of the table orders. The argument is the URL of the database.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func show(label string, rows pgx.Rows, err error) {
	maps := must(pgx.CollectRows(must(rows, err), pgx.RowToMap))
	fmt.Println(label, string(must(json.Marshal(maps))))
}

func main() {
	ctx := context.Background()
	conn := must(pgx.Connect(ctx, os.Args[1]))
	defer conn.Close(ctx)
	fmt.Println("ping", conn.Ping(ctx))

	const text = `select id, customer, amount, placed, paid, due, ref, big, weight, details from orders
		where id = any($1) and placed > $2 and amount > $3 order by id`
	since := time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	modes := []pgx.QueryExecMode{pgx.QueryExecModeCacheStatement, pgx.QueryExecModeCacheDescribe,
		pgx.QueryExecModeDescribeExec, pgx.QueryExecModeExec, pgx.QueryExecModeSimpleProtocol}
	for _, mode := range modes {
		rows, err := conn.Query(ctx, text, mode, []int32{1, 2, 7}, since, 0.5)
		show(mode.String(), rows, err)
	}

	batch := &pgx.Batch{}
	batch.Queue("select count(*) from orders where paid = $1", true)
	batch.Queue("select sum(amount) from orders where customer = $1", "Zoë")
	results := conn.SendBatch(ctx, batch)
	for range batch.Len() {
		rows, err := results.Query()
		show("batch", rows, err)
	}
	fmt.Println("closed", results.Close())

	tx := must(conn.BeginTx(ctx, pgx.TxOptions{AccessMode: pgx.ReadOnly, IsoLevel: pgx.ReadCommitted}))
	_, err := tx.Exec(ctx, "select nothing from orders where id = $1", 1)
	var fault *pgconn.PgError
	errors.As(err, &fault)
	fmt.Println("error", fault.Code, fault.Position, string(conn.PgConn().TxStatus()), tx.Commit(ctx))
}
