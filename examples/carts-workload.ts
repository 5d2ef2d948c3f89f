/**
 * A benchmark workload that replays the invoices of a real shop as shopping carts, and checks that no
 * cart loses or invents an item. Each invoice is a cart, and each of its lines is one update. Several
 * clients update the same cart at once, so the resolver has to merge their siblings.
 *
 *     INVOICES=online-retail.csv.gz npx ringlet bench --records 50000 --at "0s chaos" \
 *       --workload node_modules/ringlet/dist/examples/carts-workload.js
 *
 * The workload reads the first `--records` lines, and repeats them with new carts until the run ends.
 * The file is the "Online Retail" data set as CSV (D. Chen, UCI Machine Learning Repository, 2015,
 * doi:10.1057/dbm.2012.17, CC BY 4.0).
 */

import { readFileSync } from 'node:fs';
import { gunzipSync } from 'node:zlib';
import { parse } from 'csv-parse/sync';
import { defineWorkload } from '../lib/benchmarking/define-workload.ts'; // In your application, import from 'ringlet/bench'.
import { json } from '../lib/index.ts'; // In your application, import from 'ringlet'.

type InvoiceLine = { InvoiceNo: string; StockCode: string; Quantity: string };
type Cart = string[];

const COLUMNS = ['InvoiceNo', 'StockCode', 'Quantity'];

const mergeCarts = (siblings: readonly Cart[]): Cart => [...new Set(siblings.flat())];

function readInvoices(file: string | undefined, lineCount: number): InvoiceLine[] {
  if (!file) throw new Error('Set INVOICES to the CSV file of the "Online Retail" data set.');
  const text = file.endsWith('.gz') ? gunzipSync(readFileSync(file)) : readFileSync(file);
  const options = { bom: true, columns: true, skip_empty_lines: true, to: lineCount } as const;
  const lines = parse<InvoiceLine>(text, options);
  if (COLUMNS.every((column) => column in (lines[0] ?? {}))) return lines;
  throw new Error(`${file} must have invoice lines with the columns ${COLUMNS.join(', ')}.`);
}

export default defineWorkload({
  setup: ({ cluster, records }) => ({
    lines: readInvoices(process.env.INVOICES, records),
    carts: cluster.bucket('carts', { codec: json<Cart>(), resolve: mergeCarts }),
    /** The cart of each item whose update has started. A failed update may still be applied. */
    sent: new Map<string, string>(),
    acknowledged: new Set<string>(),
  }),

  operations: {
    add: {
      async run({ state: { lines, carts, sent, acknowledged } }) {
        // An invoice can repeat a line, so each item has a number.
        const number = sent.size;
        const { InvoiceNo, StockCode, Quantity } = lines[number % lines.length]!;
        const key = `${InvoiceNo}/${Math.floor(number / lines.length)}`;
        const item = `${number}: ${Quantity} x ${StockCode}`;
        sent.set(item, key);
        // `update` would queue the changes of one cart, whereas separate web servers race.
        const { value: cart = [], context } = await carts.get(key);
        await carts.put(key, [...cart, item], { context });
        acknowledged.add(item);
      },
    },
  },

  async verify({ state: { carts, sent, acknowledged } }) {
    const lost = new Set(acknowledged);
    for (const key of new Set(sent.values())) {
      const { value: cart = [] } = await carts.get(key);
      for (const item of cart) {
        if (sent.get(item) !== key) throw new Error(`Cart ${key} has invented the item "${item}".`);
        lost.delete(item);
      }
    }
    for (const item of lost)
      throw new Error(`Cart ${sent.get(item)} has lost the item "${item}" (${lost.size} in all).`);
  },
});
