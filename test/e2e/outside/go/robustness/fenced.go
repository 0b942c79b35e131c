package main

import (
	"fmt"
	"strings"
	"time"

	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// A fenced etcd answers reads from its last state, so only those before the promotion count. Every write counts, except
// that one which the fence has refused is known to have no effect.
func untilFenced(reports []report.ClientReport, promotion time.Duration) (kept []report.ClientReport) {
	counted, refused := 0, 0
	for _, each := range reports {
		all := each.KeyValue
		each.KeyValue = nil
		for _, operation := range all {
			request, response := operation.Input.(model.EtcdRequest), operation.Output.(model.MaybeEtcdResponse)
			if strings.Contains(response.Error, "corrupt cluster") {
				refused++
			} else if !request.IsRead() || operation.Return < int64(promotion) {
				each.KeyValue = append(each.KeyValue, operation)
				counted++
			}
		}
		kept = append(kept, each)
	}
	if len(reports) > 0 {
		fmt.Printf("at etcd: %d operations, and %d that the fence has refused\n", counted, refused)
	}
	return kept
}
