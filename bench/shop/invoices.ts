/**
 * Reads orders from a CSV file with the columns of the UCI "Online Retail" data set. An invalid line
 * is an error, because skipping it would change the workload.
 */
import { show } from '../../lib/core/base/check.ts';
import { InputError } from '../../lib/terminal/exit.ts';
import {
  type CsvLayout,
  fieldsOf,
  normalizeName,
  readTable,
} from '../../lib/terminal/input/csv-table.ts';
import { type Order, type OrderLine, totalOf } from './shop.ts';

const COLUMNS = [
  'InvoiceNo',
  'StockCode',
  'Description',
  'Quantity',
  'InvoiceDate',
  'UnitPrice',
  'CustomerID',
  'Country',
] as const;

type Row = Record<(typeof COLUMNS)[number], string>;

/** The columns that every line must fill, with the pattern and the description of their values. */
const FORMS = [
  ['InvoiceNo', /./, 'an invoice number'],
  ['StockCode', /./, 'a stock code'],
  ['Quantity', /^-?\d+(?:\.0+)?$/, 'an integer'],
  ['UnitPrice', /^-?\d+(?:\.\d+)?$/, 'a number such as 2.55'],
] as const;

const ISO_DATE = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(Z|[+-]\d\d:\d\d)?)?$/;
const NO_CUSTOMER = /^(?:|-|#?N\/?A|NaN|NULL|None|\\N)$/i;

/**
 * Returns an order for each invoice, with the date, customer and country of its first line.
 * @throws {InputError} if the file cannot be read, or if a column is missing or a line is invalid
 */
export async function readInvoiceOrders(file: string, signal: AbortSignal): Promise<Order[]> {
  const invalid = (line: number, problem: string): InputError =>
    new InputError(`Line ${line} of ${file} is invalid: ${problem}.`);
  const explain = () =>
    `${file} must be a comma-separated file with the columns ${COLUMNS.join(', ')}.`;
  const orders = new Map<string, Order & { readonly lines: OrderLine[] }>();
  for await (const { columns, items } of readTable(file, findHeader, explain)) {
    signal.throwIfAborted();
    const positions = COLUMNS.map((name) => [name, positionOf(name, columns, file)] as const);
    for (const item of items) {
      if ('problem' in item) throw invalid(item.line, item.problem);
      const row = Object.fromEntries(
        positions.map(([name, at]) => [name, item.fields[at]!.trim()]),
      ) as Row;
      for (const [name, pattern, form] of FORMS) {
        if (!pattern.test(row[name]))
          throw invalid(item.line, `${name} ${show(row[name])} is not ${form}`);
      }
      const { InvoiceNo: id, InvoiceDate: date, Country: country } = row;
      if (!orders.has(id)) {
        const at = parseDate(date);
        if (at === null) {
          throw invalid(
            item.line,
            `InvoiceDate ${show(date)} is not a date in the format YYYY-MM-DD HH:MM:SS`,
          );
        }
        orders.set(id, {
          id,
          customer: parseCustomer(row.CustomerID),
          country,
          at,
          total: 0,
          lines: [],
        });
      }
      const [quantity, price] = [Number(row.Quantity), Number(row.UnitPrice)];
      orders.get(id)!.lines.push({ sku: row.StockCode, name: row.Description, quantity, price });
    }
  }
  if (orders.size === 0) throw new InputError(`${file} has a header but no invoice lines.`);
  return [...orders.values()].map((order) => ({ ...order, total: totalOf(order.lines) }));
}

function findHeader(line: string): CsvLayout | null {
  const names = fieldsOf(line, ',').map(normalizeName);
  return names.includes(normalizeName('InvoiceNo')) ? { separator: ',', names } : null;
}

function positionOf(name: string, { names }: CsvLayout, file: string): number {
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
