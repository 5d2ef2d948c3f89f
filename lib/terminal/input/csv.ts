/**
 * A streaming CSV parser (RFC 4180). It supports quoted fields, doubled quotes, and separators and
 * line breaks within quotes.
 *
 * Invariant: a malformed line does not affect the lines after it. A stray quote would otherwise
 * turn all text up to the next quote into one field. The parser therefore abandons a record at its
 * first error or after {@link RECORD_LINES_MAX} lines, reports the record's first line, and resumes
 * at the following line.
 */

interface CsvRecord {
  /** The number of the record's first line, starting at 1. */
  readonly line: number;
  readonly fields: readonly string[];
}

/** A line that could not be parsed, and the reason. */
export interface CsvProblem {
  readonly line: number;
  readonly problem: string;
}

export type CsvItem = CsvRecord | CsvProblem;

/** The fields of a record, or the reason why it could not be split (see {@link splitFields}). */
type Fields = string[] | 'open' | 'misquoted';

const RECORD_LINES_MAX = 100;

/** A record with an open quote is also abandoned once it has this many characters. */
const RECORD_LENGTH_MAX = 2 ** 20;

/**
 * Parses lines incrementally, and returns records and problems in line order. Lines without any
 * value are skipped.
 */
export class CsvParser {
  private readonly columnCount: number;
  private readonly separator: string;
  /** The buffered lines that are not yet part of a record or a problem. */
  private lines: string[] = [];
  /** The line number of the first buffered line. */
  private headLine: number;
  /**
   * The number of buffered lines that are known to leave a quoted field open, and so need not be
   * split again.
   */
  private openCount = 0;

  /**
   * @param columnCount The number of fields that every record must have. Further empty fields are
   * ignored.
   * @param separator The character between fields.
   * @param firstLine The line number of the first line that will be pushed.
   */
  constructor(columnCount: number, separator = ',', firstLine = 1) {
    this.columnCount = columnCount;
    this.separator = separator;
    this.headLine = firstLine;
  }

  /** Adds the next line, without its line ending, and returns the records that are now complete. */
  push(line: string): CsvItem[] {
    this.lines.push(line);
    return this.takeItems(false);
  }

  /** Returns the remaining records at the end of the text. */
  end(): CsvItem[] {
    return this.takeItems(true);
  }

  private takeItems(isAtEnd: boolean): CsvItem[] {
    const items: CsvItem[] = [];
    while (this.lines.length > 0) {
      const item = this.takeItem(isAtEnd);
      if (item === 'incomplete') break;
      if (item !== 'blank') items.push(item);
    }
    return items;
  }

  private takeItem(isAtEnd: boolean): CsvItem | 'blank' | 'incomplete' {
    const line = this.headLine;
    let lineCount = Math.max(1, this.openCount);
    let fields: Fields = this.openCount > 0 ? 'open' : splitFields(this.lines[0]!, this.separator);
    let length = 0;
    for (let index = 0; index < lineCount; index++) length += this.lines[index]!.length;
    // A line break within quotes is part of the field, so the record continues on the next line.
    while (fields === 'open' && lineCount < RECORD_LINES_MAX && length < RECORD_LENGTH_MAX) {
      const next = this.lines[lineCount];
      if (next === undefined) {
        if (isAtEnd) break;
        this.openCount = lineCount;
        return 'incomplete';
      }
      lineCount += 1;
      length += next.length;
      if (next.includes('"')) {
        fields = splitFields(this.lines.slice(0, lineCount).join('\n'), this.separator);
      }
    }
    this.openCount = 0;
    const problem = this.problemOf(fields);
    const usedCount = problem === null ? lineCount : 1;
    this.lines.splice(0, usedCount);
    this.headLine += usedCount;
    if (typeof fields !== 'string' && fields.every((field) => field.trim() === '')) return 'blank';
    if (problem !== null) return { line, problem };
    return { line, fields: (fields as string[]).slice(0, this.columnCount) };
  }

  private problemOf(fields: Fields): string | null {
    if (fields === 'open') return 'a quoted field is not closed';
    if (fields === 'misquoted') return 'a field contains an unescaped quote';
    const count = fields.findLastIndex((field, index) => index < this.columnCount || field !== '');
    if (count + 1 === this.columnCount) return null;
    return `${count + 1} columns, expected ${this.columnCount}`;
  }
}

/**
 * Splits a record into its fields. Spaces and tabs around a quoted field are ignored.
 * @returns `open` if a quoted field is not closed, or `misquoted` if a quote is neither at the edge
 * of its field nor doubled
 */
export function splitFields(text: string, separator: string): Fields {
  if (!text.includes('"')) return text.split(separator);
  const fields: string[] = [];
  for (let start = 0; ; ) {
    const next = text.indexOf(separator, start);
    const opening = skipBlanks(text, start, separator);
    if (text[opening] !== '"') {
      const field = text.slice(start, next === -1 ? text.length : next);
      if (field.includes('"')) return 'misquoted';
      fields.push(field);
      if (next === -1) return fields;
      start = next + 1;
      continue;
    }
    let quote = text.indexOf('"', opening + 1);
    while (quote !== -1 && text[quote + 1] === '"') quote = text.indexOf('"', quote + 2);
    if (quote === -1) return 'open';
    fields.push(text.slice(opening + 1, quote).replaceAll('""', '"'));
    const end = skipBlanks(text, quote + 1, separator);
    if (end === text.length) return fields;
    if (text[end] !== separator) return 'misquoted';
    start = end + 1;
  }
}

function skipBlanks(text: string, start: number, separator: string): number {
  let index = start;
  while ((text[index] === ' ' || text[index] === '\t') && text[index] !== separator) index += 1;
  return index;
}

/**
 * Formats records as CSV, with a newline after each. {@link CsvParser} parses the result into the
 * same fields.
 */
export function formatCsv(records: readonly (readonly string[])[]): string {
  const format = (field: string) =>
    /[",\r\n]/.test(field) ? `"${field.replaceAll('"', '""')}"` : field;
  return records.map((fields) => `${fields.map(format).join(',')}\n`).join('');
}
