/**
 * Leaves writes on a minority of their replicas, and then lets reads see different majorities. Random faults
 * rarely do that, because the nodes repair such writes within milliseconds.
 */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import type { WorkloadOptions } from './workload.ts';

interface Calls {
  /** True if a write must store index entries before its item. */
  readonly hasIndex: boolean;
  /** Makes and records a few writes. */
  write(): Promise<unknown>;
  /** Makes and records one read of a range, which does not name the keys that are in doubt. */
  read(): Promise<unknown>;
}

const READ_COUNT = 2;
/** The writes have this long to reach the node that still runs. */
const STORE_MS = 40;

export async function playMinorityWrites(
  { deployment, random, time, log }: WorkloadOptions,
  calls: Calls,
): Promise<void> {
  const nodes = deployment.upNodes;
  if (nodes.length < 3) return;
  const node = random.pick(nodes);
  const others = nodes.filter((other) => other !== node);
  const setFrozen = (some: readonly ActorAddress[], isFrozen: boolean): Promise<void> =>
    deployment.inject((faults) => {
      for (const one of some.filter((one) => deployment.upNodes.includes(one)))
        faults[isFrozen ? 'pause' : 'resume'](one);
    });
  const repeat = (count: number, call: () => Promise<unknown>): Promise<unknown> =>
    Promise.all(Array.from({ length: count }, call));
  const way = random.pick(['missing', 'missing', 'fails later', 'fails later', 'no crash']);
  log(`only node ${node} stores the next writes (${way})`);

  // In a map with an index, the nodes must stop between the writes of the entries and of their items.
  if (!calls.hasIndex) await setFrozen(others, true);
  const writes = calls.write();
  if (calls.hasIndex) {
    await time.sleep(random.float() * random.pick([2, 8]));
    await setFrozen(others, true);
  }
  if (way === 'no crash') await writes;
  else {
    await time.sleep(STORE_MS);
    deployment.crash(way === 'missing' ? node : null);
    await time.sleep(1);
  }
  await setFrozen(others, false);
  await repeat(READ_COUNT, calls.read);
  if (way !== 'missing') {
    await setFrozen([node], true);
    await repeat(READ_COUNT, calls.read);
    await setFrozen([node], false);
  }
  await writes;
}
