/** A lock in a module's variable does not exclude another instance. An atomic update needs no lock. */
import { defineWorkload } from 'ringlet/bench';

export default defineWorkload({
  instances: Number(process.env.INSTANCES ?? 2),
  setup: () => ({ issued: [] as number[] }),
  start: ({ load }) => load<typeof import('./tickets.mts')>('./tickets.mts'),
  operations: {
    issue: {
      run: async ({ instance, cluster, state }) =>
        state.issued.push(await instance.nextTicket(cluster)),
    },
  },
  verify: ({ state: { issued } }) =>
    new Set(issued).size === issued.length || 'A ticket number was issued twice.',
});
