/** The caption that says where the web UI's client is and what it reaches. */
import test from 'ava';
import { describeClient } from '../../../lib/local-cluster/web-ui/client-text.ts';
import { listZones, locateClient } from '../../../lib/local-cluster/web-ui/topology.ts';

const members = [...'abcd'].map((id, index) => ({ id, rack: `zone-${1 + (index % 2)}` }));

function caption(
  location: string | null,
  { sides = '', down = '', zoneLatencyMs = 0 } = {},
): string {
  return describeClient({
    client: locateClient(location, members),
    zones: listZones(members),
    zoneLatencyMs,
    sides: sides === '' ? [] : sides.split(' ').map((ids) => [...ids]),
    nodes: members.map(({ id }) => ({ id, state: down.includes(id) ? 'down' : 'running' })),
  });
}

test('web UI: a client reaches the sides on which its location has a running node', (t) => {
  t.is(caption('a', { sides: 'a bcd' }), 'The client is at node a and cannot reach zone-2, c.');
  t.is(caption('zone-1', { sides: 'ab cd' }), 'The client is in zone-1.');
  t.regex(caption('zone-1', { sides: 'ab cd', down: 'a' }), /cannot reach a, b\.$/);
  t.regex(caption(null, { sides: 'ab cd' }), /no location, so it reaches every side/);
});

test('web UI: the caption reports a location that is down or has left', (t) => {
  t.is(caption('a', { down: 'a' }), 'The client is at node a, which is not running.');
  t.regex(caption('zone-1', { down: 'ac' }), /where no node is running/);
  t.regex(caption('e'), /no longer in the cluster/);
});

test('web UI: the caption mentions fallback nodes only during an outage with zone latency', (t) => {
  t.regex(caption(null, { zoneLatencyMs: 40, sides: 'ac bd' }), /fallback/);
  t.regex(caption('a', { zoneLatencyMs: 40, down: 'bd' }), /fallback/);
  t.notRegex(caption('a', { zoneLatencyMs: 40 }), /fallback/);
  t.notRegex(caption('a', { down: 'bd' }), /fallback/);
});
