// Package servicestate keeps the small records that all processes of a database's services share, such as which consumers are
// paused. They are rows of the table of contracts ([store.Contracts]), beside the contracts of consumers. A record's name begins
// with a space, which no consumer's name does.
//
//	name         file or package  says                              written by, and when                       read by                          size
//	restore      restore.go       the last restore, or its sign     operators; a process that notices one      each feature, once a minute      < 1 KiB
//	backup       backup.go        where consumers stood before it   the same; a process that has rewound       starts, operators                <= 128 KiB
//	processes    processes.go     which processes run               each process, once a minute                the check of a new server        ~ 50 B each
//	reconciled   reconciled.go    what exports have shown           oncebox reconcile                          operators, alerts                <= 256 KiB
//	lifecycle    lifecycle.go     pauses and rebuilds               operators; the start of a rebuild          each process, when it changes    ~ 100 B a pause
//	traffic      traffic.go       the counts of the last hour       a busy process, every 10 s                 the console                      <= 64 KiB
//	parts        parts.go         names without a contract          a start, after a change                    starts                           by names
//	standing C   standing.go      where consumer C stands           a process of C, every 15 to 60 s           timeouts of sagas, operators     ~ 1 KiB
//	outset C     deployment       where consumer C began            its first start                            later starts                     by partitions
//	loop C       consumer         how C has run without a service   its first message, after a change          the same, and starts             by topics
//	outbox       destination      the broker that gets the events   a start                                    starts, oncebox relay            < 1 KiB
//	relays       destination      where the relays publish          a relay, while another differs             relays once a minute, operators  a few KiB
//	scheduled    destination      the last scheduled call           each such call of AWS Lambda               operators                        < 100 B
//
// A [Record] is read by its name, and changed by comparing its revision. A store without [store.Lifecycle] can only list all rows.
// Otherwise only a start, the renewal of a contract and a look at all consumers do that. A look that needs several records lists
// them once; see [roles.Store.WithContractsOnce].
//
// Invariant: a record is a JSON object, and none of its members is named like a member of a contract. Earlier releases
// decode every row as a contract.
package servicestate
