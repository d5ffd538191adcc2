//go:build !nomongodb

package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/oncebox/oncebox/internal/testing/daemon"
	"github.com/oncebox/oncebox/test/env/mongod"
)

// Environment variables with the addresses of a replica set, and of a cluster of two shards.
const (
	mongoVariable   = "ONCEBOX_MONGODB_URL"
	shardedVariable = "ONCEBOX_MONGODB_SHARDED_URL"
)

func init() {
	starters["mongodb"] = func(s *servers, ctx context.Context) error { return s.mongodb(ctx, false) }
	starters["mongodb-sharded"] = func(s *servers, ctx context.Context) error { return s.mongodb(ctx, true) }
}

// mongodb starts a replica set, or a cluster of two. Only a durable set has three members.
func (s *servers) mongodb(ctx context.Context, sharded bool) error {
	server, variable, config, docker := "MongoDB", mongoVariable, mongod.Config{Sets: []int{1}}, mongoContainer
	if s.durable {
		config.Sets[0] = 3
	}
	if sharded {
		server, variable, config.Sets, config.Routers = "sharded MongoDB", shardedVariable, append(config.Sets, 1), 1
		docker = func(context.Context, string) (started, error) {
			return started{}, errors.New("it is used for a replica set only")
		}
	}
	if known, err := named(ctx, server, variable, mongod.Answers); known {
		return err
	}
	from := func(programs func(context.Context) (string, error)) func(context.Context, string) (started, error) {
		return func(ctx context.Context, dir string) (_ started, err error) {
			config.Dir = dir
			if config.Bin, err = programs(ctx); err != nil {
				return started{}, err
			}
			cluster, err := mongod.Start(ctx, config)
			if err != nil {
				return started{}, err
			}
			return started{cluster.Kill, []string{variable + "=" + cluster.URL()}}, nil
		}
	}
	find := func(context.Context) (string, error) { return mongod.Find() }
	return s.start(ctx, server, variable, "Install micromamba, or put mongod and mongos into PATH",
		source{"its programs", from(find)}, source{"Docker", docker}, source{"conda-forge, version " + mongod.Version, from(mongod.Install)})
}

func mongoContainer(ctx context.Context, dir string) (started, error) {
	port, err := daemon.FreePort(ctx)
	if err != nil {
		return started{}, err
	}
	address := fmt.Sprint("127.0.0.1:", port)
	remove, err := container{
		image: "mongo:8.0", options: []string{publish(port, 27017)},
		arguments: []string{"--replSet", "set0", "--setParameter", "enableTestCommands=1"},
		ready:     func(ctx context.Context) error { return mongod.Initiate(ctx, address) },
	}.run(ctx, dir)
	return started{remove, []string{mongoVariable + "=mongodb://" + address + "/?directConnection=true"}}, err
}
