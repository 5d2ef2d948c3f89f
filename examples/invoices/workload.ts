/** Searches `server.ts` for a duplicate invoice number: `npx ringlet sim workload.ts`. */
import { defineWorkload } from '../../lib/benchmarking/define-workload.ts'; // In your application, import from 'ringlet/bench'.

export default defineWorkload({
  instances: 2,
  setup: () => ({ numbers: new Set<number>() }),
  start: ({ load }) => load('./server.ts'),
  operations: {
    invoice: {
      async run({ state }) {
        const response = await fetch('http://localhost:3000/invoices', { method: 'POST' });
        if (!response.ok) return;
        const { number } = (await response.json()) as { number: number };
        if (state.numbers.has(number)) throw new Error(`Invoice ${number} exists twice`);
        state.numbers.add(number);
      },
    },
  },
});
