package saga

import (
	"errors"
	"fmt"
	"maps"
	"strconv"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/store"
)

// Headers that commands carry and their answers echo.
const (
	headerInstance = headers.SagaInstance
	headerBegan    = headers.SagaBegan
	headerStep     = "oncebox_saga_step"
	// headerDone is the generation of the action, and headerUndone that of its compensation.
	headerDone   = "oncebox_saga_generation"
	headerUndone = "oncebox_saga_undo"
	// headerOutcome is in answers only, with a reason if the service has refused.
	headerOutcome = "oncebox_saga_outcome"
	headerReason  = "oncebox_saga_reason"
)

// address names the action that a command is for.
type address struct {
	instance   dedup.ClaimID
	began      string
	step       string
	generation int
	undo       int // 0: the action itself
}

func addressOf(found store.Saga) address {
	if !found.Undoing {
		return address{found.ID, began(found), found.Step, found.Generation, 0}
	}
	return address{found.ID, began(found), found.Step, found.Done[len(found.Done)-1].Generation, found.Generation}
}

// onto returns a copy of headers with the address added.
func (a address) onto(headers map[string]string) map[string]string {
	headers = maps.Clone(headers)
	if headers == nil {
		headers = make(map[string]string)
	}
	headers[headerInstance], headers[headerBegan] = a.instance.String(), a.began
	headers[headerStep], headers[headerDone] = a.step, strconv.Itoa(a.generation)
	if a.undo > 0 {
		headers[headerUndone] = strconv.Itoa(a.undo)
	}
	return headers
}

// ErrNoSagaHeaders is returned for a message that is neither a saga's command nor an answer to one.
var ErrNoSagaHeaders = errors.New("message does not have the headers of a saga: answers are made with Done and Refused")

func addressFrom(headers map[string]string) (a address, err error) {
	if a.instance, err = dedup.ParseClaimID(headers[headerInstance]); err != nil {
		return a, fmt.Errorf("%w: %s is missing or wrong", ErrNoSagaHeaders, headerInstance)
	}
	if a.began = headers[headerBegan]; !named(a.began) {
		return a, fmt.Errorf("%w: %s is missing or wrong", ErrNoSagaHeaders, headerBegan)
	}
	if a.step = headers[headerStep]; !named(a.step) {
		return a, fmt.Errorf("%w: %s is missing or wrong", ErrNoSagaHeaders, headerStep)
	}
	if a.generation, err = strconv.Atoi(headers[headerDone]); err != nil || a.generation < 1 {
		return a, fmt.Errorf("%w: %s is missing or wrong", ErrNoSagaHeaders, headerDone)
	}
	if undo, is := headers[headerUndone]; is {
		if a.undo, err = strconv.Atoi(undo); err != nil || a.undo < 1 {
			return a, fmt.Errorf("%w: %s is wrong", ErrNoSagaHeaders, headerUndone)
		}
	}
	return a, nil
}
