/** Numbers invoices while it holds a lease with a TTL. With FIXED, the write checks the version that it has read. */
import { defineWorkload } from 'ringlet/bench';

export default defineWorkload({
  setup: ({ cluster }) => ({
    leases: cluster.map<true>('leases'),
    counters: cluster.map<number>('counters'),
    issued: new Set<number>(),
  }),
  operations: {
    invoice: {
      async run({ state: { leases, counters, issued } }) {
        if (!(await leases.add('invoices', true, { ttlMs: 1000 }))) return;
        const { value = 0, version } = await counters.entry('invoices');
        await counters.set('invoices', value + 1, process.env.FIXED ? { ifVersion: version } : {});
        if (issued.has(value)) throw new Error(`invoice ${value} was issued twice`);
        issued.add(value);
        await leases.delete('invoices');
      },
    },
  },
});
