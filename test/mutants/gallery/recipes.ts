/** Mutants of the behavior on which the servers and other callers rely: binary keys, and the location of a key. */
import { detectedIn, type Mutant } from '../mutant.ts';

const binaryKeys = detectedIn('threads/serve/binary-keys');

export const recipeMutants: readonly Mutant[] = [
  binaryKeys(
    'redis-rejects-encoded-numbers',
    'the Redis server rejects a key whose bytes encode a number',
    'any binary key in database 0',
    [
      'lib/emulators/redis/databases.ts',
      "cluster.map(name, { codec: bytes, keyType: 'any' })",
      'cluster.map(name, { codec: bytes })',
    ],
  ),
  binaryKeys(
    'dynamo-rejects-encoded-tuples',
    'the DynamoDB server rejects a sort key whose bytes encode the parts of a tuple',
    'any binary sort key',
    ['lib/emulators/dynamo/tables/key-layout.ts', "{ keyType: 'any' }", '{}'],
  ),
  detectedIn('sim/preference-list')(
    'view-map-is-located-as-bucket',
    '`preferenceList()` takes the map of a snapshot for a bucket',
    'whatever its key type',
    ['lib/cluster/key-partition.ts', ' || source instanceof ViewMap'],
  ),
];
