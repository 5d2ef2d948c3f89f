/** The message table, and the replies that the runtime sends for a node that cannot answer. */
import test from 'ava';
import { nodeAddress, type RequestId } from '../../../lib/core/base/address.ts';
import {
  emptyPage,
  kindName,
  type Message,
  MessageKind,
  type MessageKindName,
  messageTraits,
  requesterOf,
} from '../../../lib/core/protocol/messages.ts';
import {
  diskFullReplyOf,
  queueTimeoutMs,
  rejectionOf,
} from '../../../lib/core/protocol/rejections.ts';
import { samples } from '../../helpers/protocol/samples.ts';

const node = nodeAddress(1);

test('every message kind has a unique one-byte tag, a factory and an entry in the traits table', (t) => {
  const kinds = Object.values(MessageKind);
  t.is(new Set(kinds).size, kinds.length);
  t.deepEqual(
    Object.keys(messageTraits).map(Number),
    [...kinds].sort((x, y) => x - y),
  );
  for (const [name, kind] of Object.entries(MessageKind)) {
    t.is(kindName(kind), name as keyof typeof MessageKind);
    t.is(samples[name as keyof typeof MessageKind].kind, kind);
    t.true(kind >= 1 && kind <= 255, 'the message kind fits in one byte');
  }
});

test('every reply kind is named after its request and expects no reply itself', (t) => {
  for (const { name, reply } of Object.values(messageTraits)) {
    if (reply === null) continue;
    t.is(reply, `${name}Reply` as typeof reply);
    t.is(messageTraits[MessageKind[reply]].reply, null);
  }
  const requests = Object.values(messageTraits).filter(({ reply }) => reply !== null);
  const replies = Object.keys(MessageKind).filter((name) => name.endsWith('Reply'));
  t.is(requests.length, replies.length);
});

test('only liveness, gossip and timer messages use the control lane of a mailbox', (t) => {
  const control = Object.values(messageTraits).filter(({ lane }) => lane === 'control');
  t.deepEqual(
    control.map(({ name }) => name),
    [
      'MemberStatus',
      'Ping',
      'PingReply',
      'CoordinatorTimeout',
      'BackgroundTimeout',
      'RecallEpochs',
      'RecallEpochsReply',
      'GossipDigest',
      'GossipState',
      'NodeDelay',
      'Survey',
    ],
  );
});

test('backpressure: a full mailbox rejects each request with a matching "overloaded" reply', (t) => {
  const status = 'overloaded';
  const nothing = { status, received: 0, load: 0 } as const;
  const replies: Partial<Record<MessageKindName, Message>> = {
    NodeRead: { ...samples.NodeReadReply, rows: null },
    ClientGet: {
      ...samples.ClientGetReply,
      ...nothing,
      record: null,
      isWhole: false,
      isAgreed: false,
      fastest: node,
    },
    ClientPut: { ...samples.ClientPutReply, ...nothing, context: [], dot: null },
    ClientScan: { ...samples.ClientScanReply, ...nothing, isWhole: false, page: emptyPage },
    ReplicaGet: { ...samples.ReplicaGetReply, status, answers: [] },
    ReplicaPut: { ...samples.ReplicaPutReply, status },
    ReplicaScan: { ...samples.ReplicaScanReply, status, page: emptyPage, epochs: [] },
  };
  for (const [name, reply] of Object.entries(replies))
    t.deepEqual(rejectionOf(samples[name as MessageKindName], node), reply, name);
});

test('client and replica writes to a full disk get a "disk-full" reply', (t) => {
  const status = 'disk-full';
  t.deepEqual(diskFullReplyOf(samples.ClientPut), {
    ...samples.ClientPutReply,
    status,
    received: 0,
  });
  t.deepEqual(diskFullReplyOf(samples.ReplicaPut), { ...samples.ReplicaPutReply, status });
});

test('one-way messages get no rejection reply, and wrapped requests are rejected like their payload', (t) => {
  const repair = { ...samples.ReplicaPut, requestId: 0 as RequestId };
  t.is(rejectionOf(repair, node), null);
  t.is(diskFullReplyOf(repair), null);
  const { TracedRequest: traced, RoutedRequest: routed, ...others } = samples;
  for (const wrapped of [traced, routed]) {
    t.deepEqual(
      rejectionOf(wrapped, node),
      rejectionOf(samples.ClientPut, node),
      'a wrapped request is rejected like its payload',
    );
    t.deepEqual(diskFullReplyOf(wrapped), diskFullReplyOf(samples.ClientPut));
    t.is(queueTimeoutMs(wrapped), queueTimeoutMs(samples.ClientPut));
  }
  t.is(requesterOf(node, routed), routed.client, 'a forwarded request keeps its original client');
  for (const message of Object.values(others)) {
    const { name, reply } = messageTraits[message.kind];
    if (reply === null) t.is(rejectionOf(message, node), null, name);
    const isWrite = ['ClientPut', 'ReplicaPut', 'DirectPut'].includes(name);
    if (!isWrite) t.is(diskFullReplyOf(message), null, name);
  }
});
