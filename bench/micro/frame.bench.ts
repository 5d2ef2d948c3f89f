/** A microbenchmark of encoding messages into a frame and decoding them again. */
import type { PartitionId, RecordKey, RequestId } from '../../lib/core/base/address.ts';
import { nodeAddress } from '../../lib/core/base/address.ts';
import { FrameBuilder, FrameReader } from '../../lib/core/protocol/frame.ts';
import { replicaPut, replicaPutReply } from '../../lib/core/protocol/messages.ts';
import { measure } from './harness.ts';

const COUNT = 128;
const [source, target] = [nodeAddress(0), nodeAddress(1)];
const put = replicaPut({
  requestId: 7 as RequestId,
  progress: null,
  answer: 'synced',
  copies: [
    {
      partition: 3 as PartitionId,
      key: '\u0005bench0123456789abcdef' as RecordKey,
      record: new Uint8Array(114),
      epoch: 0,
      hintFor: null,
    },
  ],
});
const reply = replicaPutReply({
  requestId: 7 as RequestId,
  status: 'stored',
  load: 3,
  answer: 'synced',
  others: [],
});
const builder = new FrameBuilder();

function pack(message: typeof put | typeof reply): Uint8Array {
  for (let count = 0; count < COUNT; count++) builder.add(source, target, message);
  return builder.take(0);
}

const putFrame = pack(put);
const replyFrame = pack(reply);
const quiet = { deliver() {}, malformed() {} };

await measure(
  `Packing and reading frames of ${COUNT} messages, per message`,
  {
    'pack ReplicaPut': () => pack(put),
    'read ReplicaPut': () => new FrameReader(putFrame).deliver(quiet),
    'pack ReplicaPutReply': () => pack(reply),
    'read ReplicaPutReply': () => new FrameReader(replyFrame).deliver(quiet),
  },
  COUNT,
);
