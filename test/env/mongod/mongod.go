// Package mongod runs a real MongoDB on loopback: a replica set, or a sharded cluster. Its members take test commands,
// and can be killed and started again.
package mongod

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/internal/testing/daemon"
)

const (
	// Version is the one that [Install] gets.
	Version = "8.0.23"
	// BinVariable names a folder with mongod and mongos.
	BinVariable = "MONGODB_BIN"

	startTimeout = 3 * time.Minute
	// complete is the file that marks the end of an installation.
	complete = "complete"
)

// installed is where Install puts the package.
func installed() string {
	cache, err := os.UserCacheDir()
	if err != nil {
		cache = os.TempDir()
	}
	return filepath.Join(cache, "oncebox", "mongodb-"+Version)
}

// Find returns the folder with mongod: that of [BinVariable], of PATH, or of an earlier [Install].
func Find() (string, error) {
	if dir := os.Getenv(BinVariable); dir != "" {
		_, err := exec.LookPath(filepath.Join(dir, "mongod"))
		return dir, err
	}
	if program, err := exec.LookPath("mongod"); err == nil {
		return filepath.Dir(program), nil
	}
	if _, err := os.Stat(filepath.Join(installed(), complete)); err == nil {
		return filepath.Join(installed(), "bin"), nil
	}
	return "", errors.New("mongod is not in PATH, and " + BinVariable + " is not set")
}

// Install is [Find], which if need be gets conda-forge's package, about 100 MB, into the user's cache first.
func Install(ctx context.Context) (string, error) {
	if dir, err := Find(); err == nil {
		return dir, nil
	}
	next, err := daemon.Turn(ctx, "the download of MongoDB")
	if err != nil {
		return "", err
	}
	defer next()
	if dir, err := Find(); err == nil { // another process was faster
		return dir, nil
	}
	install := exec.CommandContext(ctx, "micromamba", "create", "-q", "-y", "-p", installed(), "--override-channels", "-c", "conda-forge", "mongodb="+Version)
	if output, err := install.CombinedOutput(); err != nil {
		return "", fmt.Errorf("%w\n%s", err, daemon.Tail(output))
	}
	if err := os.WriteFile(filepath.Join(installed(), complete), nil, 0o644); err != nil {
		return "", err
	}
	return Find()
}

// Config says what to start.
type Config struct {
	// Dir is the folder for the data. Required.
	Dir string
	// Bin is the folder with the programs. Defaults to that of [Install].
	Bin string
	// Sets has the number of members of each replica set. Required.
	Sets []int
	// Routers is the number of mongos. With any, the sets are the shards of a cluster; otherwise there must be one set.
	Routers int
	// ConfigMembers is the number of configuration servers of a cluster. Defaults to 1.
	ConfigMembers int
	// Locked makes a replica set check rights. The Client of its primary may create the first user, and then nothing else.
	Locked bool
}

// Cluster is a running replica set or sharded cluster.
type Cluster struct {
	// Sets are the replica set, or the shards. Settings has the configuration servers, and Routers the mongos.
	Sets     []*Set
	Settings *Set
	Routers  []*Member

	config Config
	mu     sync.Mutex // guards all
	all    []*Member
}

// Set is a replica set. Its name is also that of its shard.
type Set struct {
	Name    string
	Members []*Member
}

// Member is a mongod or a mongos.
type Member struct {
	// Address is its host and port.
	Address string
	// Client is connected to it alone.
	Client *mongo.Client

	config  daemon.Config
	mu      sync.Mutex // guards process
	process *daemon.Process
}

// Start starts all members, and waits until they take writes.
func Start(ctx context.Context, config Config) (_ *Cluster, err error) {
	if config.Bin == "" {
		if config.Bin, err = Install(ctx); err != nil {
			return nil, fmt.Errorf("start MongoDB: %w", err)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	c := &Cluster{config: config, Sets: make([]*Set, len(config.Sets))}
	if err := c.start(ctx); err != nil {
		c.Kill()
		return nil, fmt.Errorf("start MongoDB: %w", err)
	}
	return c, nil
}

func (c *Cluster) start(ctx context.Context) error {
	var role []string
	if c.config.Locked {
		role = []string{"--keyFile", filepath.Join(c.config.Dir, "key")}
		if err := os.WriteFile(role[1], []byte(rand.Text()), 0o600); err != nil {
			return err
		}
	}
	starting, until := errgroup.WithContext(ctx)
	if c.config.Routers > 0 {
		role = []string{"--shardsvr"}
		starting.Go(func() error { return c.startRouters(until) })
	}
	for i, members := range c.config.Sets {
		starting.Go(func() (err error) {
			c.Sets[i], err = c.startSet(until, fmt.Sprint("set", i), members, role...)
			return err
		})
	}
	if err := starting.Wait(); err != nil || c.config.Routers == 0 {
		return err
	}
	for _, set := range c.Sets {
		if err := c.join(ctx, set); err != nil {
			return err
		}
	}
	return nil
}

func (c *Cluster) startRouters(ctx context.Context) (err error) {
	if c.Settings, err = c.startSet(ctx, "settings", max(c.config.ConfigMembers, 1), "--configsvr"); err != nil {
		return err
	}
	c.Routers, err = c.startMembers(ctx, "mongos", "router", c.config.Routers, "--configdb", c.Settings.seeds())
	return err
}

// AddStandalone starts a server that belongs to no replica set, and that ends with the cluster.
func (c *Cluster) AddStandalone(ctx context.Context) (*Member, error) {
	started, err := c.startMembers(ctx, "mongod", "standalone", 1, "--dbpath", ".", "--wiredTigerCacheSizeGB", "0.25")
	return started[0], err
}

// AddShard starts another shard of one member, and adds it to the cluster.
func (c *Cluster) AddShard(ctx context.Context) (*Set, error) {
	set, err := c.startSet(ctx, fmt.Sprint("set", len(c.Sets)), 1, "--shardsvr")
	if err != nil {
		return nil, err
	}
	c.Sets = append(c.Sets, set)
	return set, c.join(ctx, set)
}

func (c *Cluster) join(ctx context.Context, set *Set) error {
	return c.Routers[0].Run(ctx, bson.D{{Key: "addShard", Value: set.seeds()}, {Key: "name", Value: set.Name}})
}

func (c *Cluster) startSet(ctx context.Context, name string, members int, role ...string) (*Set, error) {
	// Without the first parameter, a chunk can't return to a shard for 15 minutes.
	args := append([]string{
		"--setParameter", "orphanCleanupDelaySecs=0", "--setParameter", "minSnapshotHistoryWindowInSeconds=60",
		"--replSet", name, "--dbpath", ".", "--wiredTigerCacheSizeGB", "0.5", "--oplogSize", "200",
	}, role...)
	started, err := c.startMembers(ctx, "mongod", name, members, args...)
	if err != nil {
		return nil, err
	}
	set := &Set{name, started}
	var listed bson.A
	for i, one := range started {
		listed = append(listed, bson.M{"_id": i, "host": one.Address})
	}
	settings := bson.M{"_id": name, "members": listed, "settings": bson.M{"electionTimeoutMillis": 3000, "heartbeatIntervalMillis": 500}}
	if err := started[0].Run(ctx, bson.D{{Key: "replSetInitiate", Value: settings}}); err != nil {
		return nil, err
	}
	_, err = set.Primary(ctx)
	return set, err
}

func (c *Cluster) startMembers(ctx context.Context, program, name string, count int, args ...string) ([]*Member, error) {
	members := make([]*Member, count)
	var starting errgroup.Group
	for i := range members {
		starting.Go(func() (err error) {
			if members[i], err = c.newMember(ctx, program, fmt.Sprint(name, "-", i), args); err != nil {
				return err
			}
			return members[i].Start(ctx)
		})
	}
	return members, starting.Wait()
}

func (c *Cluster) newMember(ctx context.Context, program, name string, args []string) (*Member, error) {
	port, err := daemon.FreePort(ctx)
	if err != nil {
		return nil, err
	}
	m := &Member{Address: fmt.Sprint("127.0.0.1:", port)}
	if m.Client, err = direct(m.Address); err != nil {
		return nil, err
	}
	m.config = daemon.Config{
		Path: filepath.Join(c.config.Bin, program), Dir: filepath.Join(c.config.Dir, name), Signal: syscall.SIGKILL, Ready: daemon.Dial(port),
		Args: append([]string{
			"--port", strconv.Itoa(port), "--bind_ip", "127.0.0.1", "--nounixsocket", "--quiet", "--slowms", "10000",
			"--setParameter", "enableTestCommands=1", "--setParameter", "diagnosticDataCollectionEnabled=false",
			// New servers make config.system.sessions at their next refresh, by default after five minutes. Amid the tests'
			// transactions, the index of that has stopped a shard for 14 s.
			"--setParameter", "logicalSessionRefreshMillis=86400000",
		}, args...),
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.all = append(c.all, m)
	return m, os.MkdirAll(m.config.Dir, 0o755)
}

func direct(address string) (*mongo.Client, error) {
	return mongo.Connect(options.Client().SetHosts([]string{address}).SetDirect(true).SetHeartbeatInterval(500 * time.Millisecond))
}

// URL is the cluster's address.
func (c *Cluster) URL() string {
	if len(c.Routers) > 0 {
		return "mongodb://" + addresses(c.Routers) + "/"
	}
	return "mongodb://" + addresses(c.Sets[0].Members) + "/?replicaSet=" + c.Sets[0].Name
}

// Kill ends all members as a power cut would.
func (c *Cluster) Kill() {
	ended, end := context.WithCancel(context.Background())
	end() // there is no server to say goodbye to
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, one := range c.all {
		_ = one.Client.Disconnect(ended)
		one.Kill()
	}
}

func (s *Set) seeds() string { return s.Name + "/" + addresses(s.Members) }

func addresses(members []*Member) string {
	all := make([]string, len(members))
	for i, one := range members {
		all[i] = one.Address
	}
	return strings.Join(all, ",")
}

// Primary waits until a member takes writes, and returns it.
func (s *Set) Primary(ctx context.Context) (*Member, error) {
	for again := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-again {
		for _, one := range s.Members {
			if one.isRunning() && writes(ctx, one.Client) == nil {
				return one, nil
			}
		}
	}
	return nil, fmt.Errorf("%s has no primary: %w", s.Name, ctx.Err())
}

func writes(ctx context.Context, client *mongo.Client) error {
	var hello struct {
		Writes bool `bson:"isWritablePrimary"`
	}
	if err := client.Database("admin").RunCommand(ctx, bson.D{{Key: "hello", Value: 1}}).Decode(&hello); err != nil || hello.Writes {
		return err
	}
	return errors.New("it is not a primary")
}

// Start starts a member, also one that was killed.
func (m *Member) Start(ctx context.Context) error {
	process, err := daemon.Start(ctx, m.config)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.process = process
	return err
}

// Kill ends a member as a power cut would.
func (m *Member) Kill() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.process != nil {
		m.process.Kill()
		m.process = nil
	}
}

func (m *Member) isRunning() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.process != nil
}

// Run runs an administrative command on the member.
func (m *Member) Run(ctx context.Context, command bson.D) error {
	if err := m.Client.Database("admin").RunCommand(ctx, command).Err(); err != nil {
		return fmt.Errorf("%s: %w", command[0].Key, err)
	}
	return nil
}

// Answers asks the servers at an address, as in mongodb://host:port/, whether they take writes.
func Answers(ctx context.Context, url string) error {
	client, err := mongo.Connect(options.Client().ApplyURI(url))
	if err != nil {
		return errors.New("it is not the address of a MongoDB") // and may hold a password
	}
	defer client.Disconnect(ctx)
	return writes(ctx, client)
}

// Initiate makes the server at host:port a replica set of itself, unless it is one, and asks whether it takes writes.
func Initiate(ctx context.Context, address string) error {
	client, err := direct(address)
	if err != nil {
		return err
	}
	defer client.Disconnect(ctx)
	_ = client.Database("admin").RunCommand(ctx, bson.D{{Key: "replSetInitiate", Value: bson.D{}}}) // refused the second time
	return writes(ctx, client)
}
