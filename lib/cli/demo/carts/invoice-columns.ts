/**
 * Recognizes the header of an invoice file. The columns are found by name, so they can be in any
 * order and mixed with other columns.
 */

import { show } from '../../../core/base/check.ts';
import { InputError } from '../../../terminal/exit.ts';
import {
  type CsvLayout,
  fieldsOf,
  normalizeName,
  SEPARATORS,
  type TextLine,
} from '../../../terminal/input/csv-table.ts';

/**
 * The accepted names of each column, taken from the releases of the data set and from files derived
 * from them.
 */
const COLUMN_NAMES = {
  invoice: ['InvoiceNo', 'Invoice', 'InvoiceNumber'],
  stockCode: ['StockCode'],
  quantity: ['Quantity'],
  price: ['UnitPrice', 'Price'],
} as const;

export type Column = keyof typeof COLUMN_NAMES;

const columns = Object.keys(COLUMN_NAMES) as Column[];

export interface InvoiceColumns extends CsvLayout {
  /** The index of each column that a cart needs. */
  readonly indexes: Readonly<Record<Column, number>>;
}

/**
 * Tries to parse a line as the header, with each supported separator.
 * @returns `null` if the line is not a header
 * @throws {InputError} if a required column appears twice
 */
export function findColumns(line: string): InvoiceColumns | null {
  for (const separator of SEPARATORS) {
    const fields = fieldsOf(line, separator).map(normalizeName);
    const indexes = columns.map((column) => positionOf(column, fields));
    if (indexes.includes(-1)) continue;
    for (const position of indexes) {
      if (fields.lastIndexOf(fields[position]!) === position) continue;
      throw new InputError(
        `The header contains the column ${show(fields[position])} twice. Remove or rename one of them.`,
      );
    }
    const names = fields.slice(0, fields.findLastIndex((field) => field !== '') + 1);
    const [invoice, stockCode, quantity, price] = indexes as [number, number, number, number];
    return { separator, names, indexes: { invoice, stockCode, quantity, price } };
  }
  return null;
}

/**
 * Returns an explanation that names the columns missing from the line that most resembles a header.
 */
export function missingColumns(lines: readonly TextLine[]): string {
  const candidates = lines.flatMap(({ line, text }) =>
    SEPARATORS.map((separator) => {
      const fields = fieldsOf(text, separator).map(normalizeName);
      return { line, text, missing: columns.filter((column) => positionOf(column, fields) < 0) };
    }),
  );
  const nearest = candidates.reduce((best, other) =>
    other.missing.length < best.missing.length ? other : best,
  );
  const names = nearest.missing.map((column) => COLUMN_NAMES[column].slice(0, 2).join(' or '));
  return `the closest match, line ${nearest.line} (${show(nearest.text)}), has no column ${names.join(', ')}`;
}

/**
 * Returns the index of a column, or -1. Earlier names in {@link COLUMN_NAMES} are preferred,
 * because in a file that has `UnitPrice`, `Price` may be the line's total.
 */
function positionOf(column: Column, fields: readonly string[]): number {
  const found = COLUMN_NAMES[column].map((name) => fields.indexOf(normalizeName(name)));
  return found.find((position) => position >= 0) ?? -1;
}
