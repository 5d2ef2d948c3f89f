/** How the host combines the memberships that its nodes report. */
import test from 'ava';
import { nodeAddress } from '../../../lib/core/base/address.ts';
import { learnState } from '../../../workers/host/host-ring.ts';
import { membershipWith } from '../../helpers/protocol/ring-plan-fixture.ts';

test('the host merges the pending membership changes of all nodes until a newer ring replaces them', (t) => {
  const both = membershipWith(
    4,
    [0, 1].map((index) => ({ type: 'remove', address: nodeAddress(index) })),
  );
  const [first, second] = both.changes.map((change) => ({ ...both, changes: [change] }));
  t.deepEqual(learnState(first!, second!), both);
  t.deepEqual(learnState(second!, first!), both);
  t.deepEqual(learnState(both, first!), both);
  const next = { ...both, ring: { ...both.ring, epoch: 2 }, changes: [] };
  t.deepEqual(learnState(both, next), next);
  t.is(learnState(next, both), next);
});
