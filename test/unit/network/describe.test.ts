/** Messages as text: each kind fits on a line, and long values are shortened. */
import test from 'ava';
import {
  bucketPrefix,
  clientAddress,
  INTENT_PREFIX,
  mapPrefix,
  nodeAddress,
  type PartitionId,
  type RequestId,
  recordKey,
  SEQUENCE_KEY,
} from '../../../lib/core/base/address.ts';
import { GROUP_SEPARATOR } from '../../../lib/core/base/key.ts';
import {
  emptyVersionSet,
  encodeVersionSet,
  updateVersionSet,
} from '../../../lib/core/clock/version-set.ts';
import { createActorId } from '../../../lib/core/clock/version-vector.ts';
import {
  describe,
  describeAddress,
  describeDot,
  describeKey,
  describeRecord,
  describeValue,
  describeVector,
} from '../../../lib/core/protocol/describe.ts';
import {
  emptyPage,
  kindName,
  type Message,
  MessageKind,
} from '../../../lib/core/protocol/messages.ts';
import { putOfCopy } from '../../helpers/protocol/copies.ts';
import { samples, sampleVector } from '../../helpers/protocol/samples.ts';

const { ClientGet, ClientPut, ReplicaPut, SyncKeys, TransferReadReply } = samples;
const node = nodeAddress(1);
const { actor } = sampleVector[0]!;
const { value } = ClientPut;
const range = { partition: 5 as PartitionId, replicationFactor: 2, high: 0, low: 0, epoch: 0 };
const removal = { id: 1, request: { type: 'remove', address: nodeAddress(2) } } as const;

const other = { ...samples.ReplicaGet.questions[0]!, partition: 6 as PartitionId };
const nothing = { ...samples.ReplicaGetReply.answers[0]!, record: null };

const lines: [Message, string][] = [
  [
    { ...ClientGet, fanout: 'all', timeoutMs: 99.12345 },
    'ClientGet #17 p5 carts/k17 n=3 r=2 all 99.123 ms',
  ],
  [
    { ...ClientGet, primaryQuorum: 1, isStrict: true, required: sampleVector },
    'ClientGet #17 p5 carts/k17 n=3 r=2 primaries=1 strict quorum 100 ms since [a.3f:7 n27.01:2]',
  ],
  [
    { ...samples.ClientGetReply, received: 3 },
    'ClientGetReply #17 found 3/2 {a.3f:8="milk" | [a.3f:8 n27.01:2]} fastest b',
  ],
  [
    { ...samples.ClientGetReply, status: 'missing', record: null },
    'ClientGetReply #17 missing 2/2 - fastest b',
  ],
  [
    { ...ClientPut, context: sampleVector },
    'ClientPut #17 p5 carts/k17 "milk" after [a.3f:7 n27.01:2] n=3 w=2 100 ms',
  ],
  [
    { ...ClientPut, lastWriterWins: true, value: null },
    'ClientPut #17 p5 carts/k17 tombstone after [] n=3 w=2 lww 100 ms',
  ],
  [
    { ...ClientPut, isReplacing: true },
    'ClientPut #17 p5 carts/k17 "milk" after [] n=3 w=2 replacing 100 ms',
  ],
  [
    { ...samples.ClientPutReply, context: sampleVector },
    'ClientPutReply #17 stored 2/2 [a.3f:7 n27.01:2]',
  ],
  [{ ...samples.ClientPutReply, dot: sampleVector[0]! }, 'ClientPutReply #17 stored 2/2 a.3f:7'],
  [samples.ReplicaGet, 'ReplicaGet #17 p5 carts/k17'],
  [
    { ...samples.ReplicaGet, questions: [...samples.ReplicaGet.questions, other] },
    'ReplicaGet #17 p5 carts/k17, p6 carts/k17',
  ],
  [
    { ...samples.ReplicaGetReply, answers: [{ ...nothing, isCorrupt: true }, nothing] },
    'ReplicaGetReply #17 corrupt -, missing -',
  ],
  [{ ...samples.ReplicaGetReply, status: 'moved', answers: [] }, 'ReplicaGetReply #17 moved'],
  [
    { ...ReplicaPut, requestId: 0 as RequestId },
    'ReplicaPut repair p5 carts/k17 {a.3f:8="milk" | [a.3f:8 n27.01:2]}',
  ],
  [
    putOfCopy(17, { hintFor: node }),
    'ReplicaPut #17 p5 carts/k17 {a.3f:8="milk" | [a.3f:8 n27.01:2]} for b',
  ],
  [{ ...samples.ReplicaPutReply, status: 'disk-full' }, 'ReplicaPutReply #17 disk-full'],
  [samples.NodeRead, 'NodeRead #17 p5 carts/k17'],
  [samples.NodeReadReply, 'NodeReadReply #17 0 records'],
  [samples.DirectPut, 'DirectPut #17 p5 carts/k17 {a.3f:8="milk" | [a.3f:8 n27.01:2]}'],
  [samples.DirectPutReply, 'DirectPutReply #17 stored, but copy 0 stale'],
  [{ ...samples.MemberStatus, status: 'down' }, 'MemberStatus b down'],
  [samples.Ping, 'Ping #17'],
  [samples.Survey, 'Survey #17 result, 2 silent'],
  [samples.PingReply, 'PingReply #17'],
  [samples.CoordinatorTimeout, 'CoordinatorTimeout'],
  [
    samples.TracedRequest,
    'TracedRequest ClientPut #17 p5 carts/k17 "milk" after [] n=3 w=2 100 ms',
  ],
  [
    samples.RoutedRequest,
    'RoutedRequest for client0: ClientPut #17 p5 carts/k17 "milk" after [] n=3 w=2 100 ms',
  ],
  [samples.NodeDelay, 'NodeDelay 200 ms'],
  [samples.WithdrawRequest, 'WithdrawRequest #17'],
  [samples.RequestStalled, 'RequestStalled #17'],
  [samples.BackgroundTimeout, 'BackgroundTimeout scrub'],
  [
    { ...samples.SyncRoots, ranges: [...samples.SyncRoots.ranges, range] },
    'SyncRoots #17 p5/3 p5/2',
  ],
  [
    {
      ...samples.SyncRootsReply,
      states: [
        ...samples.SyncRootsReply.states,
        { state: 'building', hasCorruptData: false, loss: null, epoch: 4 },
      ],
    },
    'SyncRootsReply #17 equal building',
  ],
  [samples.SyncLeaves, 'SyncLeaves #17 p5/3'],
  [samples.SyncLeavesReply, 'SyncLeavesReply #17 3 differ'],
  [{ ...samples.SyncLeavesReply, differing: null }, 'SyncLeavesReply #17 building'],
  [SyncKeys, 'SyncKeys #17 p5/3 1 keys from the first through carts/k17'],
  [
    { ...SyncKeys, after: SyncKeys.through, through: null, keys: [] },
    'SyncKeys #17 p5/3 0 keys after carts/k17 to the last',
  ],
  [samples.SyncKeysReply, 'SyncKeysReply #17 sent 2, wants 1, through carts/k17'],
  [{ ...samples.SyncKeysReply, through: null }, 'SyncKeysReply #17 sent 2, wants 1'],
  [samples.CollectCheck, 'CollectCheck #17 p5 1 keys, epoch 4'],
  [samples.CollectCheckReply, 'CollectCheckReply #17 clear, 1 confirmed, epoch 4'],
  [
    { ...samples.CollectCheckReply, isClear: false, confirmed: Uint8Array.of(0) },
    'CollectCheckReply #17 not clear, 0 confirmed, epoch 4',
  ],
  [samples.Collect, 'Collect #17 p5 1 keys, epoch 4'],
  [samples.CollectReply, 'CollectReply #17 removed 1'],
  [samples.RangeOwed, 'RangeOwed p5'],
  [samples.Barrier, 'Barrier'],
  [samples.BarrierReply, 'BarrierReply'],
  [samples.RecallEpochs, 'RecallEpochs #17'],
  [samples.RecallEpochsReply, 'RecallEpochsReply #17 unsure'],
  [samples.GossipDigest, 'GossipDigest ring 3'],
  [samples.GossipState, 'GossipState ring 1, then leave b'],
  [{ ...samples.ChangeRing, changes: [removal] }, 'ChangeRing #17 remove c'],
  [samples.ChangeRingReply, 'ChangeRingReply #17 taken, ring 1, then leave b'],
  [samples.TransferOffer, 'TransferOffer #17 p5 1 keys'],
  [samples.TransferOfferReply, 'TransferOfferReply #17 wants 2'],
  [samples.TransferRead, 'TransferRead #17 p5/1-3 after carts/k17'],
  [{ ...samples.TransferRead, after: null }, 'TransferRead #17 p5/1-3 from the first'],
  [{ ...TransferReadReply, statuses: ['busy'], page: emptyPage }, 'TransferReadReply #17 busy'],
  [TransferReadReply, 'TransferReadReply #17 1 records, epoch 4, through carts/k17'],
  [
    { ...TransferReadReply, page: emptyPage },
    'TransferReadReply #17 0 records, epoch 4, to the last',
  ],
  [samples.RingUpdate, 'RingUpdate ring 1'],
  [samples.RepairRange, 'RepairRange #17 p5 100 ms'],
  [
    { ...samples.RepairRangeReply, status: 'done', damagedKeys: [] },
    'RepairRangeReply #17 done: compared 3, sent 2, received 1',
  ],
  [
    samples.RepairRangeReply,
    'RepairRangeReply #17 partial: compared 3, sent 2, received 1, damaged 1',
  ],
  [samples.ClientScan, 'ClientScan #17 p5 9 keys from carts/k17 to carts/k18 n=3 r=2 100 ms'],
  [samples.ClientScanReply, 'ClientScanReply #17 read 2/2 1 keys, through carts/k17'],
  [
    {
      ...samples.ReplicaScan,
      wanted: { ...samples.ReplicaScan.wanted, order: 'descending', content: 'keys' },
    },
    'ReplicaScan #17 p5 9 keys from carts/k17 to carts/k18 downwards without values',
  ],
  [
    { ...samples.ReplicaScanReply, status: 'moved', page: emptyPage },
    'ReplicaScanReply #17 moved 0 keys, the last',
  ],
];

for (const [message, line] of lines) {
  test(`a protocol message is formatted as: ${line}`, (t) => t.is(describe(message), line));
}

test('the log line of every message kind starts with its name', (t) => {
  const described = new Set(lines.map(([message]) => message.kind));
  const byNumber = (a: number, b: number) => a - b;
  t.deepEqual([...described].sort(byNumber), Object.values(MessageKind).sort(byNumber));
  for (const [message] of lines) t.true(describe(message).startsWith(kindName(message.kind)));
});

test('formatting an unknown message kind throws', (t) => {
  t.throws(() => describe({ kind: 99 } as unknown as Message));
});

test('node and client addresses are formatted as short names', (t) => {
  t.is([0, 25, 26].map((index) => describeAddress(nodeAddress(index))).join(), 'a,z,n26');
  t.is(describeAddress(clientAddress(3)), 'client3');
});

test('non-printable key bytes are percent-encoded in log lines', (t) => {
  t.is(describeKey(recordKey(bucketPrefix('b'), 'a \n%\u00ff')), 'b/a%20%0a%25%ff');
});

test('map, transaction and sequence keys are labeled in log lines', (t) => {
  const keyOf = (key: string) => recordKey(mapPrefix('m'), key);
  t.is(describeKey(keyOf('a b')), 'map m/a%20b');
  t.is(describeKey(keyOf(`a\0\xff${GROUP_SEPARATOR}\0`)), 'map m/a%00/%00');
  t.is(describeKey(recordKey(INTENT_PREFIX, '1a')), 'transaction 1a');
  t.is(describeKey(SEQUENCE_KEY), 'tickets of maps');
});

test('values in log lines are truncated to 16 bytes, followed by their size', (t) => {
  const text = (length: number) => new Uint8Array(length).fill(0x78);
  t.is(describeValue(text(0)), '""');
  t.is(describeValue(text(16)), `"${'x'.repeat(16)}"`);
  t.is(describeValue(text(17)), `"${'x'.repeat(16)}"…17`);
  t.is(describeValue(new Uint8Array([0, 10, 255])), '0x000aff');
  t.is(describeValue(new Uint8Array(1000)), `0x${'00'.repeat(16)}…1000`);
});

test('timestamps in version vectors are abbreviated to their last digits in log lines', (t) => {
  t.is(describeVector([]), '[]');
  const timestamp = 1_767_225_600_250 * 2048;
  t.is(describeDot({ actor, counter: timestamp }), 'a.3f:~5600250');
  t.is(describeDot({ actor, counter: timestamp + 1 }), 'a.3f:~5600250+1');
});

test('a formatted record shows its siblings, its last-writer-wins flag, or that it is malformed', (t) => {
  const both = [actor, createActorId(1, 1)].reduce(
    (set, writer) => updateVersionSet(set, [], writer, { value, timestamp: 0 }),
    emptyVersionSet(false, 3),
  );
  t.is(describeRecord(encodeVersionSet(both)), '{a.3f:1="milk" b.01:1="milk" | [a.3f:1 b.01:1]}');
  const last = updateVersionSet(emptyVersionSet(true, 3), [], actor, { value: null, timestamp: 9 });
  t.is(describeRecord(encodeVersionSet(last)), '{lww a.3f:9=tombstone | [a.3f:9]}');
  t.is(describeRecord(new Uint8Array([255, 1])), '{malformed, 2 bytes}');
});
