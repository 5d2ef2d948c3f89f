/** Mutants of the behavior on which the manual's recipes and the servers rely: the order of watches, and binary keys. */
import { detectedIn, type Mutant } from '../mutant.ts';

const binaryKeys = detectedIn('threads/serve/binary-keys');
const watch = 'lib/maps/sequencer/watch/item-watch.ts';

export const recipeMutants: readonly Mutant[] = [
  detectedIn('sim/watch-order')(
    'initial-items-overtake-reread',
    'a watch reports later items while an earlier one waits to be reread',
    'is being edited',
    [watch, 'recordKey > this.firstChanging', 'false'],
  ),
  detectedIn('unit/map/change-queue')(
    'rereads-follow-change-order',
    'a watch rereads its initial items in the order of their changes',
    'all arrive in key order',
    [watch, 'one.recordKey < other.recordKey ? -1 : 1', '0'],
  ),
  binaryKeys(
    'redis-rejects-encoded-numbers',
    'the Redis server rejects a key whose bytes encode a number',
    'any binary key in database 0',
    [
      'lib/testing/serve/redis/databases.ts',
      "cluster.map(name, { codec: bytes, keyType: 'any' })",
      'cluster.map(name, { codec: bytes })',
    ],
  ),
  binaryKeys(
    'dynamo-rejects-encoded-tuples',
    'the DynamoDB server rejects a sort key whose bytes encode the parts of a tuple',
    'any binary sort key',
    ['lib/testing/serve/dynamo/tables/key-layout.ts', "{ keyType: 'any' }", '{}'],
  ),
  detectedIn('sim/preference-list')(
    'view-map-is-located-as-bucket',
    '`preferenceList()` takes the map of a snapshot for a bucket',
    'whatever its key type',
    ['lib/cluster/key-partition.ts', ' || source instanceof ViewMap'],
  ),
];
