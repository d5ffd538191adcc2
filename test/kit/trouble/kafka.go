package trouble

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/test/env/kafkad"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// kafka has its clients log in again every few seconds: nobody can close their connections.
type kafka struct{ running *kafkad.Server }

func (k *kafka) start(ctx context.Context, dir string) (func(), error) {
	config := kafkad.Config{Dir: dir, Guarded: true, LoginLasts: 4 * time.Second}
	if k.running != nil {
		config.Port, config.GuardedPort = k.running.Port(), k.running.GuardedPort()
	}
	running, err := kafkad.Start(ctx, config)
	if err != nil {
		return nil, err
	}
	k.running = running
	return running.Kill, nil
}

func (k *kafka) addresses() (owner, service brokers.Addresses) {
	return brokers.Addresses{Kafka: k.running.Address()}, brokers.Addresses{Kafka: k.running.Guarded(), KafkaUser: user, KafkaPassword: password}
}

func (k *kafka) setPassword(ctx context.Context, to string) error {
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(k.running.Address()))
	if err != nil {
		return err
	}
	defer admin.Close()
	altered, err := admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: to}})
	return errors.Join(err, altered.Error())
}

func (k *kafka) allow(ctx context.Context, topic string, may bool) error {
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(k.running.Address()))
	if err != nil {
		return err
	}
	defer admin.Close()
	rule := kadm.NewACLs().Topics(topic).ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpWrite).Deny("User:" + user).DenyHosts("*")
	if may {
		if _, err := admin.DeleteACLs(ctx, rule); err != nil {
			return err
		}
		rule = kadm.NewACLs().Topics("*").Groups("*").TransactionalIDs("*").Operations(kadm.OpAll).Allow("User:" + user).AllowHosts("*")
	}
	made, err := admin.CreateACLs(ctx, rule)
	for _, one := range made {
		err = errors.Join(err, one.Err)
	}
	return err
}

func (k *kafka) limit(context.Context, string, bool) error {
	return errors.New("no topic of Kafka is ever full")
}
