// Package maven fetches Java libraries from Maven Central, once for each user of the machine, and checks their digests.
package maven

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

// RepositoryVariable names the environment variable with another Maven repository to fetch
// from, as a mirror of one's own.
const RepositoryVariable = "ONCEBOX_MAVEN_REPOSITORY"

const central = "https://repo1.maven.org/maven2"

// fetchTimeout bounds the fetching of one library, which has 62 MB at most.
const fetchTimeout = 5 * time.Minute

// Libraries are the jars of one program.
type Libraries struct {
	// Folder is their name in the user's cache. A folder that is there is trusted, so another List needs another name.
	Folder string
	// List has a line for each library: its SHA-256, a space, and its path in a Maven repository.
	List string
	// Notice is printed to standard error before a download.
	Notice string
}

// Fetch returns the folder with the libraries. It fails, and keeps nothing, if one is missing or has another digest.
func (l Libraries) Fetch(ctx context.Context) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		cache = os.TempDir()
	}
	folder := filepath.Join(cache, "oncebox", l.Folder)
	if _, err := os.Stat(folder); err == nil {
		return folder, nil
	}
	repository := os.Getenv(RepositoryVariable)
	if repository == "" {
		repository = central
	}
	if err := os.MkdirAll(filepath.Dir(folder), 0o755); err != nil {
		return "", err
	}
	making, err := os.MkdirTemp(filepath.Dir(folder), l.Folder+"-making-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(making)
	fmt.Fprintln(os.Stderr, l.Notice)
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(8)
	for line := range strings.Lines(l.List) {
		sum, path, _ := strings.Cut(strings.TrimSpace(line), " ")
		group.Go(func() error {
			if err := fetch(ctx, repository+"/"+path, filepath.Join(making, filepath.Base(path)), sum); err != nil {
				return fmt.Errorf("fetch %s: %w", filepath.Base(path), err)
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return "", err
	}
	if err := os.Rename(making, folder); err != nil {
		if _, there := os.Stat(folder); there == nil { // another process was faster
			return folder, nil
		}
		return "", err
	}
	return folder, nil
}

// fetch saves what an address serves, if it has the SHA-256.
func fetch(ctx context.Context, address, file, sum string) error {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return err
	}
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return errors.New(answer.Status)
	}
	saved, err := os.Create(file)
	if err != nil {
		return err
	}
	defer saved.Close()
	digest := sha256.New()
	if _, err := io.Copy(io.MultiWriter(saved, digest), answer.Body); err != nil {
		return err
	}
	if hex.EncodeToString(digest.Sum(nil)) != sum {
		return errors.New("the content is not what its list says")
	}
	return saved.Close()
}
