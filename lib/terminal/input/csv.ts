/** Parses CSV (RFC 4180) with `csv-parse`, and formats it. */
import { pipeline } from 'node:stream';
import { CsvError, type Options, parse } from 'csv-parse';
import { parse as parseSync } from 'csv-parse/sync';
import { InputError } from '../exit.ts';

interface CsvRecord {
  /** The number of the record's first line, starting at 1. */
  readonly line: number;
  readonly fields: readonly string[];
}

/** A record that does not have the columns of its table, and the reason. */
interface CsvProblem {
  readonly line: number;
  readonly problem: string;
}

export type CsvItem = CsvRecord | CsvProblem;

interface CsvTable {
  readonly file: string;
  readonly separator: string;
  /** The number of fields that every record must have. Further empty fields are ignored. */
  readonly columnCount: number;
  /** The number of the text's first line in the file. */
  readonly firstLine: number;
}

const OPTIONS = {
  record_delimiter: '\n',
  relax_column_count: true,
  trim: true,
  // A stray quote would otherwise turn the rest of the file into one field.
  max_record_size: 2 ** 20,
};

/**
 * Yields the records of a text, except for those without any value.
 * @throws {InputError} if a quote is misplaced
 */
export async function* parseCsv(
  text: AsyncIterable<string>,
  { file, separator, columnCount, firstLine }: CsvTable,
): AsyncGenerator<CsvItem> {
  let nextLine = firstLine;
  const options: Options<CsvItem, string[]> = {
    ...OPTIONS,
    delimiter: separator,
    on_record(fields, { lines }) {
      const line = nextLine;
      nextLine = firstLine + lines;
      if (fields.every((field) => field.trim() === '')) return null;
      const count = 1 + fields.findLastIndex((field, index) => index < columnCount || field !== '');
      if (count === columnCount) return { line, fields };
      return { line, problem: `${count} columns, expected ${columnCount}` };
    },
  };
  // The types of csv-parse allow another type of record only together with named columns.
  const parser = parse(options as unknown as Options);
  try {
    // The pipeline passes the errors of the text on to the parser.
    yield* pipeline(text, parser, () => {});
  } catch (error) {
    if (!(error instanceof CsvError)) throw error;
    throw new InputError(
      `Line ${nextLine} of ${file}: a quote is misplaced or not closed. Enclose a field that contains quotes in quotes, and double those inside it.`,
      { cause: error },
    );
  }
}

/** Splits one record into its fields. A record with a misplaced quote has none. */
export function splitFields(text: string, separator: string): string[] {
  try {
    return parseSync(text, { ...OPTIONS, delimiter: separator })[0] ?? [];
  } catch {
    return [];
  }
}

/** Formats records as CSV, with a newline after each. */
export function formatCsv(records: readonly (readonly string[])[]): string {
  const format = (field: string) =>
    /[",\r\n]/.test(field) ? `"${field.replaceAll('"', '""')}"` : field;
  return records.map((fields) => `${fields.map(format).join(',')}\n`).join('');
}
