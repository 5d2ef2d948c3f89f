/**
 * Streams the records of a CSV file as people save it. It skips the titles and `sep=` lines above
 * the table, and a function of the caller recognizes the table's first line and its separator.
 */
import { InputError } from '../exit.ts';
import { type CsvItem, parseCsv, splitFields } from './csv.ts';
import { openText, type TextFormat } from './text-input.ts';

export interface CsvLayout {
  readonly separator: string;
  /** The normalized names of all columns. */
  readonly names: readonly string[];
  /** True if the line that was recognized is the first record instead of a header. */
  readonly startsWithRecord?: boolean;
}

export interface CsvBatch<Layout> {
  readonly columns: Layout;
  readonly items: readonly CsvItem[];
}

export interface TextLine {
  readonly line: number;
  readonly text: string;
}

/** Returns the layout of a table that starts with this text, given the non-blank lines above it. */
type FindLayout<Layout> = (text: string, above: readonly TextLine[]) => Layout | null;

export const SEPARATORS = [',', ';', '\t', '|'] as const;

const FORM: TextFormat = { what: 'the file', advice: 'Save it as CSV.', lineBytesMax: 2 ** 20 };

/** The number of non-blank lines at the start of the file that are searched for the header. */
const HEADER_LINES_MAX = 100;

/** The maximum number of line breaks within the header. */
const HEADER_BREAKS_MAX = 10;

/**
 * The number of characters of a line that are searched for column names. The lines before the
 * header can have any length.
 */
const HEADER_LENGTH_MAX = 10_000;

/** Larger batches would delay the requests of a benchmark that reads the file while it runs. */
const BATCH_COUNT_MAX = 500;

/**
 * Yields the records of a file in batches. The callers read a file twice, so a pipe is rejected.
 * @param explain Returns the error message for a file whose first lines start no table.
 * @throws {InputError} if the file cannot be read or has no table
 */
export async function* readTable<Layout extends CsvLayout>(
  file: string,
  find: FindLayout<Layout>,
  explain: (lines: readonly TextLine[]) => string,
): AsyncGenerator<CsvBatch<Layout>> {
  const input = await openText(file, FORM);
  try {
    if (input.size === null) {
      throw new InputError(
        `${file} is a pipe, but the input must be read twice. Save it to a file first.`,
      );
    }
    const batches = input.texts();
    const { columns, firstLine, rest } = await findTable(batches, find, explain);
    const table = {
      file,
      separator: columns.separator,
      columnCount: columns.names.length,
      firstLine,
    };
    const items: CsvItem[] = [];
    for await (const item of parseCsv(joinLines(rest, batches), table))
      if (items.push(item) === BATCH_COUNT_MAX) yield { columns, items: items.splice(0) };
    yield { columns, items };
  } finally {
    input.close();
  }
}

/** Reads up to the first record of the table, and returns the rest of its batch from there on. */
async function findTable<Layout extends CsvLayout>(
  batches: AsyncGenerator<string[]>,
  find: FindLayout<Layout>,
  explain: (lines: readonly TextLine[]) => string,
): Promise<{ columns: Layout; firstLine: number; rest: string[] }> {
  const above: TextLine[] = [];
  let line = 0;
  for (let batch = await batches.next(); !batch.done; batch = await batches.next()) {
    for (const [index, text] of batch.value.entries()) {
      line += 1;
      if (text.trim() === '') continue;
      const columns = find(text, above) ?? findMultilineHeader(text, above, find);
      if (columns !== null) {
        const headerCount = columns.startsWithRecord ? 0 : 1;
        const rest = batch.value.slice(index + headerCount);
        return { columns, firstLine: line + headerCount, rest };
      }
      if (above.push({ line, text }) === HEADER_LINES_MAX) throw new InputError(explain(above));
    }
  }
  throw new InputError(explain(above));
}

/** Yields lines in pieces, each of which the parser handles without a pause. */
async function* joinLines(first: string[], later: AsyncIterable<string[]>): AsyncGenerator<string> {
  function* piecesOf(lines: string[]): Generator<string> {
    for (let start = 0; start < lines.length; start += BATCH_COUNT_MAX)
      yield `${lines.slice(start, start + BATCH_COUNT_MAX).join('\n')}\n`;
  }
  yield* piecesOf(first);
  for await (const lines of later) yield* piecesOf(lines);
}

/**
 * Looks for a header that ends with this line but began on an earlier one. Quoted column names can
 * contain line breaks, so such a header begins at a line with an unclosed quote.
 */
function findMultilineHeader<Layout>(
  text: string,
  above: readonly TextLine[],
  find: FindLayout<Layout>,
): Layout | null {
  for (let index = Math.max(0, above.length - HEADER_BREAKS_MAX); index < above.length; index++) {
    const lines = above.slice(index).map((line) => line.text);
    if (lines[0]!.split('"').length % 2 === 1) continue;
    const columns = find([...lines, text].join('\n'), above.slice(0, index));
    if (columns !== null) return columns;
  }
  return null;
}

/** Splits a line that may be a header. A line with unbalanced quotes has no fields. */
export function fieldsOf(line: string, separator: string): string[] {
  return splitFields(line.slice(0, HEADER_LENGTH_MAX), separator);
}

/** Normalizes a column name to ignore case, spaces and punctuation. */
export function normalizeName(name: string): string {
  return name
    .normalize('NFKC')
    .toLowerCase()
    .replace(/[^\p{L}\p{N}]/gu, '');
}
