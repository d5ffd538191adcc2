package processors

import (
	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"

	"github.com/oncebox/oncebox/consumer"
)

type service struct {
	router   *message.Router
	shipping *consumer.Leased
}

func events(router *message.Router) {
	billing, _ := consumer.New(st, config)
	processor, _ := cqrs.NewEventProcessorWithConfig(router, cqrs.EventProcessorConfig{})
	handler, _ := processor.AddHandler(cqrs.NewEventHandler("bill", bill))
	handler.AddMiddleware(billing.Middleware) // finds middleware-around-processor
	handler.AddMiddleware(middleware.Retry{}.Middleware, retry.Middleware)
	chain, _ := consumer.Chain(billing, consumer.ChainConfig{})
	must(processor.AddHandler(cqrs.NewEventHandler("book", book))).AddMiddleware(chain...) // finds middleware-around-processor

	handler = router.AddHandler("plain", "orders", sub, "invoices", pub, plain)
	handler.AddMiddleware(billing.Middleware)
	router.AddConsumerHandler("plainer", "orders", sub, plain).AddMiddleware(chain...)
	router.AddMiddleware(middleware.Recoverer, retry.Middleware)
}

func (s *service) group() {
	s.router.AddMiddleware(s.shipping.Middleware) // finds middleware-around-processor
	cqrs.NewEventGroupProcessorWithConfig(s.router, cqrs.EventGroupProcessorConfig{})
}

func commands(router *message.Router, billing *consumer.Consumer) {
	cqrs.NewCommandProcessorWithConfig(router, cqrs.CommandProcessorConfig{OnHandle: billing.HandleCommand, AckCommandHandlingErrors: false})
	cqrs.NewCommandProcessorWithConfig(router, cqrs.CommandProcessorConfig{
		OnHandle:                 billing.HandleCommand,
		AckCommandHandlingErrors: true, // finds command-errors-acked
	})
}
