import sys

from kvraft import ApiClient, Configuration, DefaultApi
from kvraft.models import Condition, IncrementOperation, MissingCondition, Operation, PutOperation, Transaction, TxnOperation

api = DefaultApi(ApiClient(Configuration(host=sys.argv[1])))
lease = api.grant_lease(ttl="10m")
api.put("a", body=b"1", lease=lease.id)
print(bytes(api.get("a")).decode())
inner = TxnOperation(type="txn", then=[Operation(IncrementOperation(type="increment", key="n", by=2**63 - 1))])
put = PutOperation(type="put", key="a", value="2", ttl="keep", lease="keep")
done = api.transaction(
    Transaction(var_if=[Condition(MissingCondition(type="missing", key="n"))], then=[Operation(put), Operation(inner)])
)
print(done.branch, len(done.results))
print(*[f"{record.key}={record.value}" for record in api.list().records])
print(api.show_lease(lease.id).key_count, api.renew_lease(lease.id).ttl_ms)
print(api.lock("job", lease=lease.id, wait="1s").fence > 0, api.list(count=True).count)
api.unlock("job", lease=lease.id)
api.revoke_lease(lease.id)
print(*[record.key for record in api.list().records])
