/** How the web UI finds the sides of a network partition, and lays out zones and sides. */
import test from 'ava';
import { layOutNodes } from '../../../lib/local-cluster/web-ui/browser/ring/node-layout.ts';
import { describeEvent } from '../../../lib/local-cluster/web-ui/event-text.ts';
import { lacksReadQuorum } from '../../../lib/local-cluster/web-ui/read-quorum.ts';
import { listZones, sidesOf } from '../../../lib/local-cluster/web-ui/topology.ts';

const ids = [...'abcdef'];
const zones = listZones(ids.map((id, index) => ({ id, rack: `zone-${(index % 3) + 1}` })));
const linksOf = (text: string) => text.split(' ').map(([from, to]) => ({ from: from!, to: to! }));

test('web UI: blocked links are shown as a network partition only if no message can cross them', (t) => {
  const sides = (text: string) =>
    sidesOf(
      [...'abc'],
      linksOf(text).map((link) => ({ type: 'block', ...link })),
    );
  t.deepEqual(sides('ab ba'), []);
  t.deepEqual(sides('ab ba cb'), []);
  t.deepEqual(sides('ab ba cb bc'), [['a', 'c'], ['b']]);
});

test('web UI: each diagram sector contains exactly its nodes, for any network partition with up to three sides', (t) => {
  for (let number = 0; number < 3 ** ids.length; number++) {
    const groups = [
      ...Map.groupBy(ids, (_, index) => Math.floor(number / 3 ** index) % 3).values(),
    ];
    for (const given of [zones, []]) {
      const layout = layOutNodes(ids, given, sidesOf(ids, [{ type: 'partition', groups }]));
      t.is(layout.sides.length, groups.length === 1 ? 0 : groups.length);
      for (const { nodes, from, to } of [...layout.sides, ...layout.zones]) {
        const inside = ids.filter((id) => {
          const { x, y } = layout.positions.get(id)!;
          return (Math.atan2(x, -y) / (2 * Math.PI) - from + 2) % 1 < to - from;
        });
        t.is(inside.join(), nodes.join(), groups.join('|'));
      }
    }
  }
});

test('web UI: isolating a zone moves no node in the diagram', (t) => {
  for (const { nodes } of zones) {
    const sides = [nodes, ids.filter((id) => !nodes.includes(id))];
    t.deepEqual(layOutNodes(ids, zones, sides).positions, layOutNodes(ids, zones, []).positions);
  }
});

test('web UI: blocked links are described by zone and direction', (t) => {
  for (const [links, text] of [
    ['ab', 'a → b'],
    ['ab ba ce', 'a ↔ b; c → e'],
    ['ab ac ba ca', 'a ↔ b, c'],
    ['ab ae db de', 'zone-1 → zone-2'],
    ['ab ac ba bc ca cb', 'a, b, c ↔ a, b, c'],
  ]) {
    t.is(describeEvent({ type: 'block', links: linksOf(links!) }, zones), `Links blocked: ${text}`);
  }
});

test('web UI: a read quorum needs enough running replicas on one side that the client reaches', (t) => {
  const lacks = (sides: string[], { down = '', location = '', r = 2 } = {}): boolean =>
    lacksReadQuorum({
      nodes: [...'abcd'].map((id) => ({ id, state: down.includes(id) ? 'down' : 'running' })),
      owners: [[...'abc'], [...'bcd']],
      replication: { n: 3, r, w: 2 },
      sides: sides.map((ids) => [...ids]),
      client: location === '' ? undefined : { name: location, isNode: true, nodes: [location] },
    });
  t.false(lacks(['ab', 'cd']));
  t.false(lacks([], { down: 'ad' }));
  t.false(lacks(['a', 'bcd'], { location: 'b' }));
  t.true(lacks(['a', 'bcd'], { location: 'a' }));
  t.true(lacks(['a', 'bcd'], { down: 'b' }));
  t.true(lacks(['a', 'b', 'cd']));
  t.true(lacks([], { down: 'a', r: 3 }));
});
