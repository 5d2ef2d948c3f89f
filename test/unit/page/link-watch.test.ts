/** Tests how the web UI reports the latency and message loss of links. */
import test from 'ava';
import type { NamedPeerStats } from '../../../actors/node.ts';
import type { LinkStats } from '../../../lib/cluster/cluster-network.ts';
import { LinkWatch } from '../../../lib/local-cluster/web-ui/link-watch.ts';

const ids = ['a', 'b', 'c'];

/** Creates links between three nodes. The test sets the latency of the links of `a`. */
function createLinks([from, to]: readonly [string, string] = ['a', 'b']) {
  const counts = { sent: 0, lost: 0, ruled: 0 };
  const counters = async () => {
    const { sent, lost, ruled } = counts;
    const dropped = { loss: lost, rule: ruled };
    return sent === 0 ? [] : [{ from, to, sent, dropped } as unknown as LinkStats];
  };
  const watch = new LinkWatch({ counters });
  const read = async (
    replyMs: number,
    latestReplyMs: number,
    {
      state = 'running' as 'running' | 'paused',
      verdict = 'up',
      usualMs = 1,
      zoneMs = 0,
      sides = [] as string[][],
    } = {},
  ) => {
    const peerOf = (id: string, other: string) =>
      ({
        id: other,
        ...([id, other].includes('a')
          ? { replyMs, latestReplyMs, verdict }
          : { replyMs: usualMs, latestReplyMs: 1, verdict: 'up' }),
      }) as NamedPeerStats;
    const peersOf = (id: string) =>
      ids.filter((other) => other !== id).map((other) => peerOf(id, other));
    const stateOf = (id: string) => (id === 'a' ? state : 'running');
    const [link] = await watch.read(
      ids.map((id) => ({ id, state: stateOf(id), peers: peersOf(id) })),
      {
        faults: sides.length === 0 ? [] : [{ type: 'partition', groups: sides }],
        sides,
        roundTripMs: (...ends) => (ends.includes('a') ? zoneMs : 0),
      },
    );
    return link!;
  };
  return { counts, read };
}

test('web UI: a link is shown as slow for sustained latency, but not for one late reply', async (t) => {
  const { read } = createLinks();
  t.like(await read(1, 1), { nodes: ['a', 'b'], isSlow: false, replyMs: 1 });
  t.like(await read(12, 90), { isSlow: false, replyMs: 90 });
  t.like(await read(200, 200), { isSlow: true, replyMs: 200 });
  t.like(await read(175, 1), { isSlow: false, replyMs: 1 });
  // On a busy machine all links are slow at times.
  t.like(await read(200, 200, { usualMs: 100 }), { isSlow: false });
});

test('web UI: cross-zone latency alone does not mark a link as slow', async (t) => {
  const { read } = createLinks();
  t.like(await read(82, 82, { zoneMs: 80 }), { isSlow: false, replyMs: 82 });
  t.true((await read(200, 200, { zoneMs: 80 })).isSlow);
});

test('web UI: link status follows partition and heal immediately, and reverts to down if the link does not recover', async (t) => {
  const { counts, read } = createLinks();
  t.true((await read(1, 1, { sides: [['a'], ['b', 'c']] })).isCut);
  Object.assign(counts, { sent: 10, lost: 10 });
  t.like(await read(1, 1, { verdict: 'down' }), { isCut: false, loss: 0 });
  for (let index = 0; index < 20; index++) await read(1, 1, { verdict: 'down' });
  t.true((await read(1, 1, { verdict: 'down' })).isCut);
});

for (const direction of [
  ['a', 'b'],
  ['b', 'a'],
] as const) {
  test(`web UI: the loss rate from ${direction.join(' to ')} covers recent messages and resets when none are counted`, async (t) => {
    const { counts, read } = createLinks(direction);
    t.is((await read(1, 1)).loss, 0);
    for (const lost of [1, 1, 1, 2]) {
      counts.sent += 2;
      counts.lost = lost;
      t.is((await read(1, 1)).loss, lost / counts.sent);
    }
    t.is((await read(1, 1)).loss, 0);
  });
}

test('web UI: messages dropped by a fault rule do not count as link loss', async (t) => {
  const { counts, read } = createLinks();
  await read(1, 1);
  Object.assign(counts, { sent: 100, ruled: 31 });
  t.is((await read(1, 1)).loss, 0);
  Object.assign(counts, { sent: 200, ruled: 100, lost: 10 });
  t.is((await read(1, 1)).loss, 0.1);
});

test('web UI: a link is shown as down only if both nodes are running but cannot reach each other', async (t) => {
  const { read } = createLinks();
  t.false((await read(1, 1)).isCut);
  t.true((await read(1, 1, { verdict: 'down' })).isCut);
  t.false((await read(1, 1, { verdict: 'down', state: 'paused' })).isCut);
});
