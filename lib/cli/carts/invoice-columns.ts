/**
 * Finds the columns of an invoice file by their names, in any order, among other columns, and below titles.
 */

import { show } from '../../core/base/check.ts';
import { InputError } from '../../terminal/exit.ts';
import { splitFields } from '../text/csv.ts';

/** The names of the columns in the releases of the data set, and in files that were made from them. */
const COLUMN_NAMES = {
  invoice: ['InvoiceNo', 'Invoice', 'InvoiceNumber'],
  stockCode: ['StockCode'],
  quantity: ['Quantity'],
  price: ['UnitPrice', 'Price'],
} as const;

export type Column = keyof typeof COLUMN_NAMES;

export const columns = Object.keys(COLUMN_NAMES) as Column[];

/** Only the start of a line is searched for names: the first lines of a file may be anything. */
const HEADER_LENGTH_MAX = 10_000;

const SEPARATORS = [',', ';', '\t', '|'] as const;

export interface InvoiceColumns {
  readonly separator: string;
  /** Number of columns in the header. */
  readonly count: number;
  /** The index of each column that a cart needs. */
  readonly places: Readonly<Record<Column, number>>;
}

/**
 * Reads a line as the header.
 *
 * @returns `null` if it is not one
 * @throws {InputError} if a column that a cart needs is there twice
 */
export function findColumns(line: string): InvoiceColumns | null {
  for (const separator of SEPARATORS) {
    const fields = fieldsOf(line, separator);
    const places = columns.map((column) => positionOf(column, fields));
    if (places.includes(-1)) continue;
    for (const place of places) {
      if (fields.lastIndexOf(fields[place]!) === place) continue;
      throw new InputError(
        `The header contains the column ${show(fields[place])} twice. Remove or rename one of them.`,
      );
    }
    const count = fields.findLastIndex((field) => field !== '') + 1;
    const [invoice, stockCode, quantity, price] = places as [number, number, number, number];
    return { separator, count, places: { invoice, stockCode, quantity, price } };
  }
  return null;
}

/** Explains why none of the first lines is a header, by the line that comes closest to one. */
export function missingColumns(lines: readonly { line: number; text: string }[]): string {
  const candidates = lines.flatMap(({ line, text }) =>
    SEPARATORS.map((separator) => {
      const fields = fieldsOf(text, separator);
      return { line, text, missing: columns.filter((column) => positionOf(column, fields) < 0) };
    }),
  );
  const nearest = candidates.reduce((best, other) =>
    other.missing.length < best.missing.length ? other : best,
  );
  const names = nearest.missing.map((column) => COLUMN_NAMES[column].slice(0, 2).join(' or '));
  return `the closest match, line ${nearest.line} (${show(nearest.text)}), has no column ${names.join(', ')}`;
}

/** The names in a line, without differences of case, spaces and dashes. */
function fieldsOf(line: string, separator: string): string[] {
  const fields = splitFields(line.slice(0, HEADER_LENGTH_MAX), separator);
  return typeof fields === 'string' ? [] : fields.map(plain);
}

function plain(name: string): string {
  return name
    .normalize('NFKC')
    .toLowerCase()
    .replace(/[^\p{L}\p{N}]/gu, '');
}

/** Prefers the first name of a column: beside `UnitPrice`, a `Price` may be the price of all pieces. */
function positionOf(column: Column, fields: readonly string[]): number {
  const found = COLUMN_NAMES[column].map((name) => fields.indexOf(plain(name)));
  return found.find((place) => place >= 0) ?? -1;
}
