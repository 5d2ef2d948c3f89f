/**
 * The holder of a lock is paused until the lock expires, and then writes an outdated value. It has checked its lease
 * just before, so only a pause reveals the bug. A conditional write corrects it.
 */
import { defineWorkload } from 'ringlet/bench';

const LEASE_MS = 6000;

export default defineWorkload({
  instances: 2,
  setup: () => ({ issued: [] as number[] }),
  start({ cluster, state }) {
    const locks = cluster.map<string>('locks');
    const counters = cluster.map<number>('counters');
    return async function issue(): Promise<void> {
      const [owner, startMs] = [crypto.randomUUID(), Date.now()];
      if (!(await locks.add('invoices', owner, { ttlMs: LEASE_MS }))) return;
      const last = (await counters.get('invoices')) ?? 0;
      if (Date.now() - startMs > LEASE_MS / 10) return;
      let isWritten = true;
      await counters.update('invoices', (current = 0) => {
        isWritten = !process.env.FIXED || current === last;
        return isWritten ? last + 1 : current;
      });
      if (isWritten) state.issued.push(last + 1);
      const { value, version } = await locks.entry('invoices');
      if (value === owner) await locks.delete('invoices', { ifVersion: version });
    };
  },
  operations: { issue: { run: ({ instance }) => instance() } },
  verify: ({ state: { issued } }) =>
    new Set(issued).size === issued.length || 'An invoice number was issued twice.',
});
