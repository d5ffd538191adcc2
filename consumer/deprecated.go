package consumer

import (
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/store"
)

// FailedForGood is the former name of [FailedPermanently].
//
// Deprecated: use FailedPermanently.
func FailedForGood(answer store.Answer, why string) Finding { return FailedPermanently(answer, why) }

// Answers is the former name of [Feedback]. It is unrelated to stored answers.
//
// Deprecated: use Feedback.
type Answers = Feedback

// AnswersTo is the former name of [FeedbackFor].
//
// Deprecated: use FeedbackFor.
func AnswersTo(msg *message.Message) Feedback { return FeedbackFor(msg) }
