import io
import sys

from kvraft import Client, models
from kvraft.api.default import get, grant_lease, list_, lock, put, renew_lease, revoke_lease, show_lease, transaction, unlock
from kvraft.types import File

client = Client(base_url=sys.argv[1], raise_on_unexpected_status=True)
lease = grant_lease.sync(client=client, ttl="10m")
put.sync("a", client=client, body=File(io.BytesIO(b"1")), lease=lease.id)
print(get.sync("a", client=client).payload.read().decode())
add = models.IncrementOperation(models.IncrementOperationType.INCREMENT, key="n", by=2**63 - 1)
inner = models.TxnOperation(models.TxnOperationType.TXN, then=[add])
change = models.PutOperation(models.PutOperationType.PUT, key="a", value="2", ttl="keep", lease="keep")
missing = models.MissingCondition(models.MissingConditionType.MISSING, key="n")
done = transaction.sync(client=client, body=models.Transaction(if_=[missing], then=[change, inner]))
print(done.branch, len(done.results))
print(*[f"{record.key}={record.value}" for record in list_.sync(client=client).records])
print(show_lease.sync(lease.id, client=client).key_count, renew_lease.sync(lease.id, client=client).ttl_ms)
print(lock.sync("job", client=client, lease=lease.id, wait="1s").fence > 0, list_.sync(client=client, count=True).count)
unlock.sync("job", client=client, lease=lease.id)
revoke_lease.sync(lease.id, client=client)
print(*[record.key for record in list_.sync(client=client).records])
