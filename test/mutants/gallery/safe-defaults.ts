/** Mutants that make a default unsafe: each gives a wrong result or loses data without an error. */
import { detectedIn, type Mutant } from '../mutant.ts';

const stores = detectedIn('stores/cluster');
const clients = detectedIn('stores/client');
const buckets = detectedIn('unit/bucket/safe-defaults');
const clusters = detectedIn('threads/requests/suspicious-calls');

const recordedType = 'lib/maps/api/reads/recorded-type.ts';

export const safeDefaultMutants: readonly Mutant[] = [
  stores(
    'update-drops-expiry',
    'an update makes an expiring item permanent',
    'each kind of change keeps',
    ['lib/maps/api/format/kept-expiry.ts', '!setsExpiry &&', 'false &&'],
  ),
  stores(
    'update-ignores-map-ttl',
    "an update keeps the expiry instead of restarting its map's TTL",
    'TTL restarts with each change',
    ['lib/maps/api/format/map-values.ts', ' || this.expiry.ttlMs !== NO_EXPIRY'],
  ),
  clients(
    'chain-predicts-no-expiry',
    'a chain of remote updates forgets the expiry that one of them has set',
    'a concurrent one has just set',
    ['workers/transport/request-callbacks.ts', '? expiresMs : null', '? expiresMs : NO_EXPIRY'],
    [
      'workers/transport/remote-decisions.ts',
      '(expiresMs ?? item.expiresMs) === item.expiresMs &&',
    ],
  ),
  buckets(
    'bucket-update-drops-expiry',
    'an update makes an expiring key permanent',
    'keep the expiry of a key',
    ['lib/buckets/requests.ts', 'keptMs ?? (', '('],
  ),
  buckets(
    'bucket-put-keeps-past-expiry',
    'a conditional put takes over the expiry of a key that has expired',
    'does not pass on its expiry',
    ['lib/buckets/requests.ts', 'expiresMs > this.environment.time.wallMs', 'expiresMs > 0'],
  ),
  buckets('quorums-stay-at-two', 'R and W do not grow with N', 'strict quorums overlap', [
    'lib/core/config/replication.ts',
    'n > defaults.n &&',
    'false &&',
  ]),
  clusters(
    'lower-n-goes-unnoticed',
    "a bucket with the cluster's N misses the keys that have a lower one",
    'keys with a lower N',
    ['lib/buckets/replication-check.ts', ' && this.foundN === undefined'],
  ),
  clusters(
    'stored-lower-n-goes-unnoticed',
    'a node that starts does not report the buckets whose records have a lower N',
    'keys with a lower N',
    ['workers/thread/node-lifecycle.ts', 'actor.lowFactors.all', '[]'],
  ),
  clusters(
    'new-lower-n-goes-unnoticed',
    'a running node does not report the first record of a bucket with a lower N',
    'another client has written with a lower N',
    ['actors/replica/own-records.ts', 'this.options.lowFactors.onChange(key, after);'],
  ),
  clusters(
    'failed-sample-clears-bucket',
    'a bucket is taken to have no keys with a lower N because a node was down during its sample',
    'keys with a lower N',
    ['lib/buckets/replication-check.ts', 'this.foundN ?? lowest', 'lowest'],
  ),
  stores(
    'empty-prefix-clears-map',
    'clear() takes an empty prefix for none',
    'an empty prefix or lower bound',
    ['lib/maps/api/bulk/defined-bounds.ts', '!matchesAll(name, options)', 'true'],
  ),
  stores(
    'read-ignores-key-type',
    'a read with a key of another type finds nothing',
    'a read or delete that contradicts',
    [recordedType, 'if (mismatch === undefined) return;', 'return;'],
  ),
  clients(
    'client-misses-new-key-type',
    'a client keeps reading with the wrong type after it has recorded one',
    'notices the key type',
    [recordedType, '[answer.recorded, answer.expected]', '[answer.recorded]'],
  ),
  detectedIn('sim/failovers')(
    'client-keeps-dropped-key-type',
    'a client stops asking for the key type once it has matched, although the map can be dropped',
    'has replaced the key type',
    [
      recordedType,
      'if (answer.askedMs === null)',
      'if (answer.recorded === format.keys.signature) return null; if (answer.askedMs === null)',
    ],
  ),
  detectedIn('sim/isolation/callback-mistakes')(
    'caught-bypass-commits',
    'a transaction commits although one of its writes was rejected',
    'even if its error is caught',
    ['lib/maps/api/transactions/callback-checks.ts', 'state.bypassError !== null', 'false'],
  ),
  clusters(
    'export-rejects-empty-map',
    'an export takes an empty map for a misspelled one',
    'accepts an empty map',
    ['lib/cluster/export.ts', 'environment.opened?.has(kind, name)', 'false'],
  ),
];
