package main

import (
	"slices"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// Each write with an unknown outcome doubles the work of the validator. etcd reads their outcomes from its log; here the
// watches tell them. That leaves the validator fewer ways to explain a history, never more.
func settled(reports []report.ClientReport) (kept []report.ClientReport) {
	unclaimed := unclaimedEvents(reports)
	for _, each := range reports {
		all := each.KeyValue
		each.KeyValue = nil
		for _, operation := range all {
			if mayHaveEffect := settle(&operation, unclaimed); mayHaveEffect {
				each.KeyValue = append(each.KeyValue, operation)
			}
		}
		kept = append(kept, each)
	}
	return kept
}

// Returns when each event was first seen. Leaves out the revisions that acknowledged transactions have made.
func unclaimedEvents(reports []report.ClientReport) map[model.PersistedEvent]int64 {
	claimed := map[int64]bool{}
	for _, each := range reports {
		for _, operation := range each.KeyValue {
			request, response := operation.Input.(model.EtcdRequest), operation.Output.(model.MaybeEtcdResponse)
			if response.Txn == nil || response.Txn.Failure {
				continue
			}
			for at, step := range request.Txn.OperationsOnSuccess {
				if step.Type == model.PutOperation || response.Txn.Results[at].Deleted > 0 {
					claimed[response.Revision] = true
				}
			}
		}
	}
	events := map[model.PersistedEvent]int64{}
	for _, each := range reports {
		for _, watch := range each.Watch {
			for _, response := range watch.Responses {
				for _, event := range response.Events {
					seen, isKnown := events[event.PersistedEvent]
					if !claimed[event.Revision] && (!isKnown || int64(response.Time) < seen) {
						events[event.PersistedEvent] = int64(response.Time)
					}
				}
			}
		}
	}
	return events
}

// Every put of the traffic has a value of its own. A deletion has no such mark, so a possible one stays unknown.
func settle(operation *porcupine.Operation, unclaimed map[model.PersistedEvent]int64) bool {
	request, response := operation.Input.(model.EtcdRequest), operation.Output.(model.MaybeEtcdResponse)
	if response.Error == "" || request.Type != model.Txn {
		return true
	}
	steps := slices.Concat(request.Txn.OperationsOnSuccess, request.Txn.OperationsOnFailure)
	mayHaveDeleted := false
	for event, seen := range unclaimed {
		for _, step := range steps {
			if step.Type == model.PutOperation && event.Type == step.Type && event.Key == step.Put.Key && event.Value == step.Put.Value {
				operation.Output = model.MaybeEtcdResponse{Persisted: true, PersistedRevision: event.Revision}
				operation.Return = max(operation.Return, seen)
				return true
			}
			if step.Type == model.DeleteOperation && event.Type == step.Type && event.Key == step.Delete.Key {
				mayHaveDeleted = true
			}
		}
	}
	return mayHaveDeleted
}
