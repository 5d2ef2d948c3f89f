/** The field names of protocol messages are public, because the simulator's observers receive messages. */
import test from 'ava';
import { samples } from '../../helpers/protocol/samples.ts';

const releasedFields =
  `after answer answers begin bytesMax changes client comparedCount confirmed context
  copies damagedKeys differing digests dot durableQuorum epoch epochs expiresMs factorMax factorMin fanout
  fastest first heard isAgreed isBehind isClear isReplacing isStrict isSure isThorough isWhole key keys
  kind lastWriterWins leaves load made member needed others page partition passesDeleted prefix primaryQuorum
  progress questions ranges readQuorum received receivedCount record removedCount replicationFactor request
  requestId required ring ringEpoch sentCount state states status sum task through timeoutMs
  traceId value wanted wantsAnswer writeQuorum`.split(/\s+/);

test('messages keep the field names that applications can observe', (t) => {
  const fields = new Set(Object.values(samples).flatMap(Object.keys));
  t.deepEqual(
    releasedFields.filter((name) => !fields.has(name)),
    [],
  );
});
