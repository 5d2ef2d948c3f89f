/**
 * Finds the columns and operation names of a file of recorded requests, from `--columns`, from the
 * header, or from a first row in Twitter's layout.
 *
 * Invariant: a line that looks like a request is never skipped as a title.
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
import { TIME_HEADER, UNITS } from './request-times.ts';

export type RequestKind = 'READ' | 'UPDATE' | 'DELETE';
type Column = keyof typeof HEADERS;

/** The parsed value of `--columns`. */
export interface ColumnOptions {
  readonly text: string;
  /** The header name or the 1-based number of each column that the option names. */
  readonly columns: Partial<Record<Column, string>>;
  /** All known operations by their lowercase names. Those that map to `null` are ignored. */
  readonly operations: ReadonlyMap<string, RequestKind | null>;
  readonly unit: string | undefined;
}

export interface RequestLayout extends CsvLayout {
  readonly description: string;
  /** The index of each column, or -1 for an optional column that the file lacks. */
  readonly indexes: Readonly<Record<Column | 'count' | 'date', number>>;
  readonly timeHeader: string;
  /** The lines above the table. */
  readonly skipped: readonly TextLine[];
}

const HEADERS = {
  time: TIME_HEADER,
  operation: /^(?:operation|op|command|cmd|method)$/,
  key: /^key$/,
  size: /^(?:(?:value|object)?size(?:(?:in)?(?:[kmg]i?)?b|(?:in)?(?:kilo|mega)?bytes)?|bytes)$/,
};
const OTHER_UNIT =
  /(?:(?<![a-z])|size(?:in)?)(?:[kmg]i?b|(?:kilo|mega)bytes|min(?:utes)?|hours|days)(?![a-z])/i;
const COLUMNS = Object.keys(HEADERS) as Column[];
const REQUIRED = ['time', 'operation', 'key'] as const;
const TWITTER = { time: '1', operation: '6', key: '2', size: '4' };
const KINDS = { read: 'READ', write: 'UPDATE', delete: 'DELETE', ignore: null } as const;
const USUAL_OPERATIONS = {
  READ: 'get gets read get_lease',
  UPDATE: 'set put write update insert add replace cas append prepend incr decr set_lease',
  DELETE: 'delete del remove',
};

/** @throws {InputError} if the value of `--columns` is invalid */
export function parseColumnOptions(text = ''): ColumnOptions {
  const settings: Record<string, string> = {};
  const given = new Map<string, RequestKind | null>();
  for (const entry of text.split(',').filter((entry) => entry.trim() !== '')) {
    const reject = (problem: string) => new InputError(`${show(entry)} in --columns ${problem}.`);
    const [, name = '', value = ''] = /^\s*(\w+)\s*=\s*(\S.*?)\s*$/.exec(entry.toLowerCase()) ?? [];
    if (Object.hasOwn(KINDS, name)) {
      const kind = KINDS[name as keyof typeof KINDS];
      for (const operation of value.split('+').map((part) => part.trim())) {
        if (given.has(operation) && given.get(operation) !== kind)
          throw reject('gives an operation a second meaning');
        given.set(operation, kind);
      }
    } else if (name !== 'unit' && !Object.hasOwn(HEADERS, name)) {
      throw reject(
        'must be NAME=VALUE, where NAME is time, operation, key, size, read, write, delete, ignore or unit',
      );
    } else if (name in settings) throw reject(`sets ${name} a second time`);
    else if (name === 'unit' && !UNITS.has(normalizeName(value)))
      throw reject('must be s, ms, us or ns');
    else if (/^0+$/.test(value)) throw reject('is invalid, because column numbers start at 1');
    else settings[name] = value;
  }
  const usual = Object.entries(USUAL_OPERATIONS).flatMap(([kind, names]) =>
    names.split(' ').map((name) => [name, kind as RequestKind] as const),
  );
  const { unit, ...columns } = settings;
  return { text, columns, unit, operations: new Map([...usual, ...given]) };
}

/** Returns the user's `--columns` with these entries, which replace the columns that they name. */
export function suggestColumns({ text }: ColumnOptions, entries: readonly string[]): string {
  const isReplaced = (entry: string) => {
    const name = normalizeName(entry.split('=')[0]!);
    return (
      name === '' ||
      (Object.hasOwn(HEADERS, name) && entries.some((added) => added.startsWith(name)))
    );
  };
  const all = [...text.split(',').filter((entry) => !isReplaced(entry)), ...entries].join(',');
  return `--columns ${/^[\w=,+.-]*$/.test(all) ? all : JSON.stringify(all)}`;
}

/**
 * Tries to parse a line as the header or as the first request, with each supported separator.
 * @throws {InputError} if the columns are ambiguous, or a request precedes this line
 */
export function findLayout(
  text: string,
  above: readonly TextLine[],
  options: ColumnOptions,
): RequestLayout | null {
  for (const separator of SEPARATORS) {
    const split = (line = '') => fieldsOf(line, separator).map((field) => field.trim());
    const fields = split(text);
    const isOperation = (field = '') => options.operations.has(field.toLowerCase());
    const isTwitter =
      fields.findLastIndex((field) => field !== '') === 6 &&
      isOperation(fields[5]) &&
      isNumber(fields[2]?.replace(/[.,]0+$/, '')) &&
      options.columns.operation === undefined &&
      Object.values(options.columns).every(isNumber);
    const columns = isTwitter ? { ...TWITTER, ...options.columns } : options.columns;
    const matches = matchColumns(fields, columns);
    if (REQUIRED.some((column) => matches[column].length === 0)) continue;
    const isRequest = (row: readonly string[]) => {
      const [time = '', operation = ''] = [row[matches.time[0]!], row[matches.operation[0]!]];
      return isOperation(operation) || (/^\d[\d.,:/ TZ+-]*$/.test(time) && operation !== '');
    };
    const startsWithRecord = REQUIRED.every((column) => isNumber(columns[column]));
    if (startsWithRecord && !isRequest(fields)) continue;
    // Quotes are removed, because a line with an unclosed quote has no fields.
    const stray = above.find(({ text }) =>
      [text, text.replaceAll('"', '')].map((line) => split(line)).some(isRequest),
    );
    if (stray !== undefined) {
      throw new InputError(
        `Line ${stray.line} (${show(stray.text)}) looks like a request, but ${startsWithRecord ? 'does not have the layout of the following rows' : 'precedes the header'}. Correct or remove it.`,
      );
    }
    // A file whose columns are given by number can still have a header, which may name the unit.
    const before = split(above.at(-1)?.text);
    const hasHeaderAbove =
      startsWithRecord && REQUIRED.every((column) => before[matches[column][0]!]);
    const header = hasHeaderAbove ? before : startsWithRecord ? fields.map(() => '') : fields;
    const indexes = chooseColumns(header, columns, options);
    if (indexes === null) continue;
    const unsupported = [indexes.size, options.unit === undefined ? indexes.time : -1]
      .map((index) => header[index] ?? '')
      .find((name) => OTHER_UNIT.test(name));
    if (unsupported !== undefined) {
      throw new InputError(
        `The column ${show(unsupported)} has an unsupported unit. Convert sizes to bytes and times to seconds, and rename the column.`,
      );
    }
    const names = header.map(normalizeName);
    const labels = COLUMNS.filter((column) => indexes[column] >= 0).map(
      (column) => header[indexes[column]] || indexes[column] + 1,
    );
    let description = `columns ${labels.slice(0, -1).join(', ')} and ${labels.at(-1)}`;
    if (names.join().startsWith('optime,key,keysize,op,opcount,size'))
      description = "Meta's layout";
    if (isTwitter && Object.keys(options.columns).length === 0) description = "Twitter's layout";
    const usedCount =
      Math.max(
        header.findLastIndex((name) => name !== ''),
        ...Object.values(indexes),
      ) + 1;
    return {
      separator,
      names: startsWithRecord && !hasHeaderAbove ? names : names.slice(0, usedCount),
      startsWithRecord,
      description,
      indexes: { ...indexes, count: names.indexOf('opcount'), date: names.indexOf('date') },
      timeHeader: header[indexes.time]!,
      skipped: hasHeaderAbove ? above.slice(0, -1) : above,
    };
  }
  return null;
}

/** Names the columns that are missing from the line that most resembles a header. */
export function explainMissingColumns(
  file: string,
  lines: readonly TextLine[],
  options: ColumnOptions,
): string {
  const candidates = lines.flatMap(({ line, text }) =>
    SEPARATORS.map((separator) => {
      const fields = fieldsOf(text, separator).filter((field) => field.trim() !== '');
      const missing = missingOf(matchColumns(fields, options.columns), options.columns);
      return { line, fields, missing };
    }),
  );
  candidates.sort(
    (a, b) => a.missing.length - b.missing.length || b.fields.length - a.fields.length,
  );
  if (candidates[0] === undefined) return `${file} is empty.`;
  const { line, fields, missing } = candidates[0];
  if (fields.length < REQUIRED.length) {
    return `${file} has no line with a time, an operation and a key that are separated by commas, semicolons, tabs or "|". Line ${lines[0]!.line} is ${show(lines[0]!.text)}.`;
  }
  const found = `Line ${line} has the fields ${fields.slice(0, 30).map(show).join(', ')}.`;
  if (missing.length === 0)
    return `${file} has no requests in the columns that --columns names. ${found}`;
  const fix = suggestColumns(
    options,
    missing.map((column) => `${column}=COLUMN`),
  );
  return `${file} has no ${missing.join(' or ')} column. ${found} Pass ${fix}, where COLUMN is a header name or a column number.`;
}

function isNumber(column: string | undefined): boolean {
  return /^\d+$/.test(column ?? '');
}

/** Returns the indexes of the fields that could be each column. */
function matchColumns(
  header: readonly string[],
  columns: ColumnOptions['columns'],
): Record<Column, number[]> {
  const names = header.map(normalizeName);
  const entries = COLUMNS.map((column) => {
    const given = columns[column];
    const wanted = normalizeName(given ?? column);
    const all = [...names.keys()];
    if (isNumber(given)) return [column, all.filter((index) => index + 1 === Number(given))];
    const exact = all.filter((index) => names[index] === wanted);
    if (given !== undefined || exact.length > 0) return [column, exact];
    return [column, all.filter((index) => HEADERS[column].test(names[index]!))];
  });
  return Object.fromEntries(entries);
}

function missingOf(matches: Record<Column, number[]>, columns: ColumnOptions['columns']): Column[] {
  return COLUMNS.filter(
    (column) => matches[column].length === 0 && (column !== 'size' || 'size' in columns),
  );
}

/** Returns the index of each column, or `null` if one is missing. */
function chooseColumns(
  header: readonly string[],
  columns: ColumnOptions['columns'],
  options: ColumnOptions,
): Record<Column, number> | null {
  const matches = matchColumns(header, columns);
  if (missingOf(matches, columns).length > 0) return null;
  const entries = COLUMNS.map((column) => {
    const [index = -1, second] = matches[column];
    const rival = COLUMNS.find((other) => other !== column && matches[other][0] === index);
    if (second === undefined && rival === undefined) return [column, index];
    const problem =
      rival === undefined
        ? `Both column ${index + 1} and column ${second! + 1} could be the ${column}`
        : `Column ${index + 1} cannot be both the ${column} and the ${rival}`;
    throw new InputError(
      `${problem}. Choose its number with ${suggestColumns(options, [`${column}=NUMBER`])}.`,
    );
  });
  return Object.fromEntries(entries);
}
