/**
 * Reads orders from a CSV file with the columns of the UCI "Online Retail" data set. An invalid line
 * is an error, because skipping it would change the workload.
 */
import type { InvoiceColumns } from '../../lib/cli/demo/carts/invoice-columns.ts';
import { invoiceLineOf, readRecords, surveyInvoices } from '../../lib/cli/demo/carts/invoices.ts';
import { show } from '../../lib/core/base/check.ts';
import { InputError } from '../../lib/terminal/exit.ts';
import { normalizeName } from '../../lib/terminal/input/csv-table.ts';
import { type Order, type OrderLine, totalOf } from './shop.ts';

/** The columns that an order needs in addition to those of a cart. */
const DETAILS = ['Description', 'InvoiceDate', 'CustomerID', 'Country'] as const;

/** The number of lines from which the decimal mark is detected. */
const SURVEY_LINE_COUNT = 10_000;

const ISO_DATE = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(Z|[+-]\d\d:\d\d)?)?$/;
const NO_CUSTOMER = /^(?:|-|#?N\/?A|NaN|NULL|None|\\N)$/i;

/**
 * Returns an order for each invoice, with the date, customer and country of its first line.
 * @throws {InputError} if the file cannot be read, or if a column is missing or a line is invalid
 */
export async function readInvoiceOrders(file: string, signal: AbortSignal): Promise<Order[]> {
  const { decimalMark } = await surveyInvoices(file, SURVEY_LINE_COUNT, signal);
  const invalid = (line: number, problem: string): InputError =>
    new InputError(`Line ${line} of ${file} is invalid: ${problem}.`);
  const orders = new Map<string, Order & { readonly lines: OrderLine[] }>();
  for await (const { columns, items } of readRecords(file)) {
    signal.throwIfAborted();
    const positions = DETAILS.map((name) => positionOf(name, columns, file));
    for (const item of items) {
      if ('problem' in item) throw invalid(item.line, item.problem);
      const parsed = invoiceLineOf(item, columns, decimalMark);
      if ('problem' in parsed) throw invalid(item.line, parsed.problem);
      const details = positions.map((position) => item.fields[position]!.trim().normalize());
      if (details.some((text) => text.includes('\ufffd'))) {
        throw invalid(item.line, 'it is not valid UTF-8 (save the file as UTF-8)');
      }
      const [name, date, customer, country] = details as [string, string, string, string];
      const { invoice: id, cartLine } = parsed;
      if (!orders.has(id)) {
        const at = parseDate(date);
        if (at === null) {
          throw invalid(
            item.line,
            `InvoiceDate ${show(date)} is not a date in the format YYYY-MM-DD HH:MM:SS`,
          );
        }
        orders.set(id, { id, customer: parseCustomer(customer), country, at, total: 0, lines: [] });
      }
      const { stockCode: sku, quantity, priceThousandths } = cartLine;
      orders.get(id)!.lines.push({ sku, name, quantity, price: priceThousandths / 1000 });
    }
  }
  return [...orders.values()].map((order) => ({ ...order, total: totalOf(order.lines) }));
}

function positionOf(name: string, { names }: InvoiceColumns, file: string): number {
  const position = names.indexOf(normalizeName(name));
  if (position >= 0 && position === names.lastIndexOf(names[position]!)) return position;
  throw new InputError(`The header of ${file} must have exactly one column ${name}.`);
}

/** Accepts only ISO 8601, because dates such as 01/02/2011 are ambiguous. The default zone is UTC. */
function parseDate(text: string): Date | null {
  const [, day, time = '00:00', zone = 'Z'] = ISO_DATE.exec(text) ?? [];
  const date = new Date(`${day}T${time}${zone}`);
  if (day === undefined || Number.isNaN(date.getTime())) return null;
  // `Date` would turn February 30 into a day in March.
  return new Date(day).toISOString().startsWith(day) ? date : null;
}

/** Some programs export the IDs as floating-point numbers, such as `17850.0`. */
function parseCustomer(text: string): string | undefined {
  return NO_CUSTOMER.test(text) ? undefined : text.replace(/^(\d+)[.,]00?$/, '$1');
}
