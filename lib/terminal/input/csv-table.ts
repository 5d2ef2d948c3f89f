/**
 * Streams the records of a CSV file as people save it. It skips the titles and `sep=` lines above
 * the table, and a function of the caller recognizes the table's first line and its separator.
 */
import { InputError } from '../exit.ts';
import { type CsvItem, CsvParser, splitFields } from './csv.ts';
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
const BATCH_LINES_MAX = 500;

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
  const above: TextLine[] = [];
  let columns = null as Layout | null;
  let parser = null as CsvParser | null;
  let line = 0;
  const parse = (text: string): CsvItem[] => {
    if (parser !== null) return parser.push(text);
    line += 1;
    if (text.trim() === '') return [];
    columns = find(text, above) ?? findMultilineHeader(text, above, find);
    if (columns === null) {
      if (above.push({ line, text }) === HEADER_LINES_MAX) throw new InputError(explain(above));
      return [];
    }
    const { names, separator, startsWithRecord } = columns;
    parser = new CsvParser(names.length, separator, startsWithRecord ? line : line + 1);
    return startsWithRecord ? parser.push(text) : [];
  };
  try {
    if (input.size === null) {
      throw new InputError(
        `${file} is a pipe, but the input must be read twice. Save it to a file first.`,
      );
    }
    for await (const lines of input.texts()) {
      for (let start = 0; start < lines.length; start += BATCH_LINES_MAX) {
        const items = lines.slice(start, start + BATCH_LINES_MAX).flatMap(parse);
        if (columns !== null) yield { columns, items };
      }
    }
    if (columns === null) throw new InputError(explain(above));
    yield { columns, items: parser!.end() };
  } finally {
    input.close();
  }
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
  const fields = splitFields(line.slice(0, HEADER_LENGTH_MAX), separator);
  return typeof fields === 'string' ? [] : fields;
}

/** Normalizes a column name to ignore case, spaces and punctuation. */
export function normalizeName(name: string): string {
  return name
    .normalize('NFKC')
    .toLowerCase()
    .replace(/[^\p{L}\p{N}]/gu, '');
}
