package fakeprovider

import (
	"cmp"
	"crypto/sha256"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup/provider"
)

// Unpublished is how long keys are remembered where the profile has no window.
const Unpublished = 30 * 24 * time.Hour

// memory is what the provider keeps of a key.
type memory struct {
	asked   [sha256.Size]byte // path and body
	at      time.Time
	running bool
	first   answer
	made    Charge // if there was an effect
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request) {
	if key, is := strings.CutPrefix(r.URL.Path, "/v2.01/shop/responses/"); is && r.Method == http.MethodGet {
		write(w, s.recall(key))
		return
	}
	if r.Method == http.MethodGet {
		s.lookUp(w, r)
		return
	}
	asked, err := s.read(r)
	if err != nil {
		return // the client may have disconnected
	}
	s.mu.Lock()
	s.calls[asked.intent]++
	s.mu.Unlock()
	fault := s.next(asked.intent)
	if refusal, is := s.dialect.refusals[fault]; is {
		write(w, refusal)
		return
	}
	if fault == LoseRequest {
		breakOff(w, inTheFirstLine)
		return
	}
	told := s.once(asked, fault)
	switch fault {
	case LoseAnswer:
		breakOff(w, inTheFirstLine)
	case BadGateway:
		http.Error(w, "<h1>Bad Gateway</h1>", http.StatusBadGateway)
	case HangUp:
		breakOff(w, "")
	default:
		write(w, told)
	}
}

// once works on a request, unless its key is known.
func (s *Server) once(asked request, fault Fault) answer {
	if asked.key == "" || s.profile.Replay == provider.NoReplay {
		told, _ := s.work(asked, fault)
		return told
	}
	s.mu.Lock()
	known := s.keys[asked.scope]
	if known != nil && !known.running && s.now().Sub(known.at) >= cmp.Or(s.profile.Window, Unpublished) {
		known = nil
	}
	if known != nil {
		defer s.mu.Unlock()
		return s.repeat(*known, asked)
	}
	kept := &memory{asked: asked.digest, at: s.now(), running: true}
	s.keys[asked.scope] = kept
	s.mu.Unlock()

	told, made := s.work(asked, fault)

	s.mu.Lock()
	defer s.mu.Unlock()
	kept.running, kept.first, kept.made = false, told, made
	failed := told.status >= http.StatusMultipleChoices
	if failed && made.ID == "" && !s.dialect.keeps || s.dialect.forgets && (failed || fault == LoseAnswer || fault == HangUp || fault == BadGateway) {
		delete(s.keys, asked.scope)
	}
	return told
}

// work charges, or fails as planned.
func (s *Server) work(asked request, fault Fault) (answer, Charge) {
	s.hang(asked.intent)
	switch fault {
	case Decline:
		return s.dialect.declined, Charge{}
	case Refuse:
		return s.dialect.refusals[Invalid], Charge{}
	case Break:
		return s.dialect.broken, Charge{}
	}
	made := s.charge(asked)
	if fault == ChargeAndBreak {
		return s.dialect.broken, made
	}
	return s.dialect.success(made, cmp.Or(s.config.Status, "pending")), made
}

// repeat answers a request whose key is known.
func (s *Server) repeat(known memory, asked request) answer {
	switch {
	case known.asked != asked.digest && s.profile.ComparesParameters == provider.Yes:
		return s.dialect.mismatch
	case s.profile.Replay == provider.Conflict && (!known.running || s.dialect.blocks):
		return s.dialect.conflict(known.made)
	case known.running:
		return s.dialect.inFlight
	}
	told := known.first
	if s.profile.Replay == provider.CurrentState && known.made.ID != "" {
		told = s.dialect.success(known.made, cmp.Or(s.config.Status, "completed"))
	}
	if s.profile.ReplayHeader != "" {
		told = told.with(s.profile.ReplayHeader, "true")
	}
	return told
}

// recall hands out the first answer to a key, as Mangopay does.
func (s *Server) recall(key string) answer {
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.keys[key]
	if known == nil || known.running {
		return say(http.StatusNotFound, object{"Message": "not found"})
	}
	return say(http.StatusOK, object{"StatusCode": strconv.Itoa(known.first.status), "Resource": known.first.body})
}
