/** The web UI's code snippet for an item change makes that change, for any names and values. */
import test from 'ava';
import { bytes, string } from '../../../lib/core/base/codecs.ts';
import { json } from '../../../lib/core/base/json.ts';
import {
  codeOfChange,
  type ItemChange,
} from '../../../lib/local-cluster/web-ui/items/change-code.ts';
import { SimulatedCluster } from '../../../lib/simulator/model-host/simulated-cluster.ts';

const texts = ["it's", 'a "b"', '\\', "\\'", '`', 'two\nlines', "'); throw 1; ('", '</script>'];

/** Runs a code snippet, as a user who copied it would. */
const AsyncFunction = (async () => {}).constructor as new (
  ...parametersAndBody: string[]
) => (cluster: SimulatedCluster, ...codecs: unknown[]) => Promise<void>;

test('web UI: code snippets write, replace and delete items with quotes in their names', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3 });
  const run = (change: Omit<ItemChange, 'ttlMs'>) => {
    const program = codeOfChange({ ttlMs: null, ...change });
    const parameters = ['cluster', 'json', 'string', 'bytes'];
    return cluster.settle(new AsyncFunction(...parameters, program)(cluster, json, string, bytes));
  };
  for (const text of texts) {
    for (const kind of ['bucket', 'map'] as const) {
      const change = { store: { kind, name: text }, key: text };
      const read = async (): Promise<unknown> => {
        if (kind === 'map') return cluster.settle(cluster.map(text, { codec: string }).get(text));
        const found = await cluster.settle(cluster.bucket(text, { codec: string }).get(text));
        return found.siblings[0];
      };
      const member = JSON.stringify({ [text]: text });
      for (const value of [
        { format: 'text', text },
        { format: 'json', text: member },
      ] as const) {
        for (const isNew of [true, false]) {
          await run({ ...change, value, isNew });
          t.is(await read(), value.text, kind);
        }
        await run({ ...change, value: null, isNew: false });
        t.is(await read(), undefined, kind);
      }
    }
  }
});
