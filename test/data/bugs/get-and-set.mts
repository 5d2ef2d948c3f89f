/** Counts page views with a get and a set. With FIXED, it uses `update`. */
import { defineWorkload } from 'ringlet/bench';

// Each seed must get a new instance of this variable.
let acknowledged = 0;

export default defineWorkload({
  setup: ({ cluster }) => cluster.map<number>('views'),
  operations: {
    view: {
      async run({ state: views, random, records }) {
        const page = `page-${random.int(records)}`;
        if (process.env.FIXED) await views.update(page, (count = 0) => count + 1);
        else {
          const count = (await views.get(page)) ?? 0;
          await views.set(page, count + 1);
        }
        acknowledged += 1;
      },
    },
  },
  async verify({ state: views }) {
    let total = 0;
    for await (const count of views.values()) total += count;
    return total >= acknowledged || `${acknowledged} views were counted as ${total}`;
  },
});
