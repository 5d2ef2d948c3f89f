/** Tests load reports, the sender's load estimates, and power-of-two-choices load balancing. */
import test from 'ava';
import { type ActorAddress, nodeAddress } from '../../../lib/core/base/address.ts';
import { AssertionError } from '../../../lib/core/base/assert.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { LoadEstimates, OwnLoad } from '../../../lib/core/runtime/load.ts';

const [a, b, c] = [nodeAddress(0), nodeAddress(1), nodeAddress(2)];
const nodes = [a, b, c];

/** How often each node is chosen. */
function choose(
  count: number,
  load: LoadEstimates,
  onChosen: (node: ActorAddress) => void,
  needsOtherThread?: (node: ActorAddress) => boolean,
) {
  const random = new Prng(1);
  const counts = [0, 0, 0];
  for (let done = 0; done < count; done++) {
    const node = load.choose(nodes, random, needsOtherThread);
    counts[node]!++;
    load.onSent(node);
    onChosen(node);
  }
  return counts;
}

/** Returns the load that a sender decodes from a report. */
function heard(report: number): number {
  const load = new LoadEstimates();
  load.onReply(a, report);
  return load.of(a);
}

test("a node's load report covers its last 30 seconds of work, and rises with queued requests", (t) => {
  const own = new OwnLoad();
  t.is(heard(own.report(0)), 1);
  for (let nowMs = 0; nowMs < 90_000; nowMs += 100) own.add(nowMs, 2);
  t.is(heard(own.report(90_000)), 601);
  own.waitingCount = 16;
  t.is(heard(own.report(90_000)), 1202);
  own.waitingCount = 0;
  t.is(heard(own.report(105_000)), 301);
  t.is(heard(own.report(500_000)), 1);
});

test('a node that has just started reports the same load as others with the same rate', (t) => {
  const own = new OwnLoad();
  for (let nowMs = 500_000; nowMs < 502_000; nowMs += 100) own.add(nowMs, 2);
  t.is(heard(own.report(502_000)), 601);
});

test('a load report fits in 16 bits with an error below 0.1%', (t) => {
  let before = 0;
  for (let work = 1; work < 1e9; work = Math.ceil(work * 1.3)) {
    const own = new OwnLoad();
    own.add(0, work / 30);
    const report = own.report(0);
    t.true(report <= 0xffff && report >= before);
    t.true(Math.abs(heard(report) / (1 + work) - 1) < 1e-3 || work < 2000, `${work}`);
    before = report;
  }
});

test("a node's estimated load is its last report plus the requests sent to it since", (t) => {
  const load = new LoadEstimates();
  load.onSent(a);
  load.onSent(a);
  t.is(load.of(a), 2);
  load.onReply(a, 0);
  t.is(load.of(a), 2, 'a reply without a load figure changes nothing');
  load.onReply(a, 160);
  t.is(load.of(a), 160);
  load.onSent(a);
  t.is(load.of(a), 171);
  t.is(load.of(b), 0);
  load.reset(a);
  t.is(load.of(a), 0);
});

test('load balancing: identical nodes receive equal shares of the requests', (t) => {
  const load = new LoadEstimates();
  const work = [0, 0, 0];
  const counts = choose(3000, load, (node) => load.onReply(node, 100 + ++work[node]!));
  t.true(Math.max(...counts) - Math.min(...counts) < 100, `${counts}`);
});

test('load balancing: a busier node receives fewer requests until the loads are equal', (t) => {
  const load = new LoadEstimates();
  const work = [400, 100, 100];
  choose(900, load, (node) => load.onReply(node, ++work[node]!));
  t.true(Math.max(...work) - Math.min(...work) < 30, `${work}`);
});

test('load balancing: an unresponsive node is rarely chosen', (t) => {
  const load = new LoadEstimates();
  for (const node of nodes) load.onReply(node, 100);
  const counts = choose(3000, load, (node) => node !== c && load.onReply(node, 100));
  t.true(counts[c]! < 150, `${counts}`);
});

test('load balancing: a node that once reported a high load is tried again', (t) => {
  const load = new LoadEstimates();
  load.onReply(c, 2000);
  const counts = choose(1000, load, (node) => load.onReply(node, 100));
  t.true(counts[c]! > 200, `${counts}`);
});

test('load balancing: a single candidate is always chosen, and an empty list fails an assertion', (t) => {
  const load = new LoadEstimates();
  const random = new Prng(3);
  load.onReply(b, 1000);
  t.is(load.choose([b], random), b);
  t.throws(() => load.choose([], random), { instanceOf: AssertionError });
});

test('load balancing: nodes on the same thread are preferred unless they are clearly busier', (t) => {
  const needsOtherThread = (node: ActorAddress) => node === c;
  const load = new LoadEstimates();
  const report = (workOfC: number) => () => {
    for (const [node, work] of [100, 100, workOfC].entries()) load.onReply(nodes[node]!, work);
  };
  report(100)();
  const equal = choose(1000, load, report(100), needsOtherThread);
  t.is(equal[2], 0);
  const idle = choose(1000, load, report(40), needsOtherThread);
  t.true(idle[2]! > 600, `${idle}`);
});
