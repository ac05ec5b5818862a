// Uses redsync as its documentation does, and prints what it returns. The argument is the port of the server.
package main

import (
	"encoding/json"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
)

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func main() {
	client := redsync.New(goredis.NewPool(redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + os.Args[1]})))

	held := client.NewMutex("go-lock", redsync.WithExpiry(time.Minute))
	must(held.Lock())
	isTakenTwice := client.NewMutex("go-lock").TryLock() == nil
	isExtended, err := held.Extend()
	must(err)
	isReleased, err := held.Unlock()
	must(err)

	var holders, overlaps, turns atomic.Int32
	var workers sync.WaitGroup
	for worker := 0; worker < 6; worker++ {
		workers.Add(1)
		go func() {
			defer workers.Done()
			mutex := client.NewMutex("go-lock", redsync.WithExpiry(time.Minute), redsync.WithTries(5000), redsync.WithRetryDelay(5*time.Millisecond))
			for turn := 0; turn < 10; turn++ {
				must(mutex.Lock())
				if holders.Add(1) > 1 {
					overlaps.Add(1)
				}
				time.Sleep(2 * time.Millisecond)
				holders.Add(-1)
				turns.Add(1)
				_, err := mutex.Unlock()
				must(err)
			}
		}()
	}
	workers.Wait()

	must(json.NewEncoder(os.Stdout).Encode(map[string]any{
		"isTakenTwice": isTakenTwice, "isExtended": isExtended, "isReleased": isReleased, "turns": turns.Load(), "overlaps": overlaps.Load(),
	}))
}
