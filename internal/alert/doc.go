// Package alert sends webhooks when a cache, a service or a source needs attention.
//
// # Purpose
//
// A [Task] runs on the leader. At intervals it checks for each mapping which conditions hold: it has dead letters, its
// events wait for too long, its cache needs reconciliation, its last reconciliation found differences, a
// reconciliation awaits approval, or the status of its cache is not "in step". It also reports crash loops and
// transactions that block others. When a condition begins, grows or ends,
// each [Hook] for its kind gets a [Notice], a small JSON document, by POST, or the same in the [Format] of Alertmanager
// or Slack.
//
// # Invariants
//
//   - A notice is repeated until the hook answers 2xx. Each repetition has the present figures.
//     (TestTask_WhatWasNotHeardIsToldAnew)
//   - A condition is reported when it begins and when it ends. In between it is reported only if it has grown and
//     Repeat has passed. (TestTask_TellsTheBeginningTheGrowthAndTheEnd) Alertmanager also hears of it while it is
//     unchanged, because it ends alerts that are not renewed. (TestFormat_OnlyAlertmanagerHearsAnUnchangedConditionAgain)
//   - A condition does not end while its cause may be left. (TestTask_DeadLetterThatIsTriedAgainIsNotResolved,
//     TestTask_DivergenceOutlastsAComparisonOfOtherRows)
//   - Slack gets one message for each kind and cause, and at most one a second. (TestSlack_OneOutageIsOneMessageOfEachKind)
//     No hook gets a request before its Retry-After has passed. (TestSlack_LimitsAreObeyed)
//   - A hook that hangs delays neither other hooks nor deliveries. (TestTask_HookThatHangsHoldsUpNobodyElse)
//   - Notices name mappings and classes of failure, never values or keys of rows.
//
// # Ownership
//
// Run has one goroutine that checks the conditions and one for each hook. All are joined before it returns.
//
// # Time
//
// Intervals use the local clock. Ages are cluster time, except that each leader measures anew how long a cache has not
// been in step.
//
// # Failure
//
// A new leader does not know what was reported. It reports every present condition, so receivers get some notices
// twice; the kind and the mapping, service or source identify them. If a condition ends while the leader changes, its end is not reported.
//
// # Limits
//
// HooksMax hooks, one request at a time to each, AnswerTimeout for a request, fsm.MappingsMax mappings with six kinds
// each.
//
// # Not here
//
// Silencing and routing, which the receiver of the webhooks does. Metrics have the same conditions (httpapi).
package alert
