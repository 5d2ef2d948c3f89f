/** Tests which writes wait for a snapshot that has no position yet. */
import test from 'ava';
import { OpeningSnapshots } from '../../../lib/maps/sequencer/isolation/opening-snapshots.ts';

test('only the writes of the same client wait, and they continue in their order', (t) => {
  const opening = new OpeningSnapshots();
  const [own, other] = [{}, {}];
  const queueOf = (client: object) => opening.queueOf({ origin: { client } } as never);
  const ends = [opening.add(1, own), opening.add(2, own)];
  t.is(queueOf(other), null);
  const resumed: number[] = [];
  for (const write of [1, 2]) queueOf(own)!(() => resumed.push(write));
  ends[0]!();
  t.deepEqual(resumed, []);
  ends[1]!();
  t.deepEqual(resumed, [1, 2]);
  t.is(queueOf(own), null);
});
