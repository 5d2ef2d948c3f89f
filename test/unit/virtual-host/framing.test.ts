/** The requests of a connection are found wherever its bytes are cut, and no input throws. */
import test from 'ava';
import { framingOf } from '../../../lib/benchmarking/workloads/simulation/network/framing.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { outcomeOf, RequestCalls } from '../../../lib/search/trial/request-calls.ts';

const post = (target: string, body: string) =>
  `POST / HTTP/1.1\r\nX-Amz-Target: DynamoDB_20120810.${target}\r\nContent-Length: ${body.length}\r\n\r\n${body}`;

const conversations = [
  {
    sent: '*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\n1\r\n*2\r\n$7\r\nHGETALL\r\n$1\r\nh\r\n',
    received: '+OK\r\n>1\r\n$4\r\npush\r\n%1\r\n$1\r\na\r\n_\r\n',
    expected: ['SET k 1', 'HGETALL h', "'OK'", "[ 'a', null ]"],
  },
  {
    sent: post('GetItem', '{"TableName":"t","Key":{"id":{"N":"7"}}}'),
    received:
      'HTTP/1.1 200 OK\r\nx-amzn-requestid: 1\r\ncontent-length: 24\r\n\r\n{"Item":{"n":{"N":"2"}}}',
    expected: ['GetItem t 7', '{ n: 2 }'],
  },
];

/** The first part has the first line, as every client writes it. */
function describe(sent: Buffer, received: Buffer, cut: number) {
  const partsOf = (bytes: Buffer) => [bytes.subarray(0, 20 + cut), bytes.subarray(20 + cut)];
  const framing = framingOf(sent);
  if (framing === null) return [];
  const requests = partsOf(sent).flatMap((part) => framing.requestsIn(part));
  const replies = partsOf(received).flatMap((part) => framing.repliesIn(part));
  return [
    ...requests.map((request) => new RequestCalls().describe(request, false).text),
    ...replies.map((reply) => Object(outcomeOf(reply)).result),
  ];
}

test('a cut changes neither the requests nor their replies', (t) => {
  for (const { sent, received, expected } of conversations)
    for (let cut = 0; cut < sent.length; cut++)
      t.deepEqual(describe(Buffer.from(sent), Buffer.from(received), cut), expected);
});

test('corrupted conversations never throw', (t) => {
  const random = new Prng(1);
  const corrupt = (text: string) => {
    const bytes = Buffer.from(text);
    for (let count = random.int(4); count > 0; count--)
      bytes[random.int(bytes.length)] = random.pick([...Buffer.from('{}[]":,*$-9\r\n0n')]);
    return bytes;
  };
  for (let count = 0; count < 5000; count++) {
    const { sent, received } = random.pick(conversations);
    t.notThrows(() => describe(corrupt(sent), corrupt(received), random.int(100)));
  }
  for (const part of ['RequestItems', 'TransactItems', 'KeySchema', 'Item', 'Key', 'TableName'])
    for (const value of [
      null,
      1,
      [null],
      [{ a: null }],
      { t: null },
      { t: [null] },
      { t: { Keys: 1 } },
    ]) {
      const sent = Buffer.from(post('CreateTable', JSON.stringify({ [part]: value })));
      t.notThrows(() => describe(sent, Buffer.alloc(0), 0));
    }
});
