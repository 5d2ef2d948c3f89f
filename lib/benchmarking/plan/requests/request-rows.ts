/**
 * Validates the rows of a file of recorded requests. Each pass over the file uses a new
 * {@link RequestRows}.
 *
 * Invariant: every row is returned, is counted as ignored, or causes an error that names its line.
 */
import { show } from '../../../core/base/check.ts';
import { defaultLimits } from '../../../core/config/limits.ts';
import { InputError } from '../../../terminal/exit.ts';
import type { CsvItem } from '../../../terminal/input/csv.ts';
import { type CsvBatch, normalizeName, readTable } from '../../../terminal/input/csv-table.ts';
import {
  type DecimalMark,
  decimalMarkOf,
  isAbbreviated,
  readInteger,
} from '../../../terminal/input/decimals.ts';
import {
  type ColumnOptions,
  explainMissingColumns,
  findLayout,
  type RequestKind,
  type RequestLayout,
  suggestColumns,
} from './request-layout.ts';
import { RequestTimes } from './request-times.ts';

export interface Row {
  readonly line: number;
  /** The offset from the first row, before whole seconds are spread. */
  readonly atMs: number;
  readonly kind: RequestKind;
  readonly key: string;
  readonly size: number | null;
  /** The number of requests that the row stands for. */
  readonly count: number;
}

/** A survey infers the format of a file from its first rows. */
export interface Survey {
  readonly file: string;
  readonly options: ColumnOptions;
  readonly layout: RequestLayout;
  readonly mark: DecimalMark | null;
  /** The first operation names that have no meaning, for the error message. */
  readonly unknown: ReadonlySet<string>;
}

/** The number of rows that are searched for the decimal mark and for unknown operations. */
const SURVEY_ROW_COUNT = 10_000;
const NAMED_OPERATION_COUNT_MAX = 12;
const REPEAT_COUNT_MAX = 1_000_000;

function readRecords(
  file: string,
  options: ColumnOptions,
): AsyncGenerator<CsvBatch<RequestLayout>> {
  return readTable(
    file,
    (text, above) => findLayout(text, above, options),
    (lines) => explainMissingColumns(file, lines, options),
  );
}

export async function surveyRequests(file: string, options: ColumnOptions): Promise<Survey> {
  const marks = new Set<DecimalMark | null>();
  const unknown = new Set<string>();
  let layout!: RequestLayout;
  let rowCount = 0;
  for await (const { columns, items } of readRecords(file, options)) {
    layout = columns;
    const { time, size, operation } = layout.indexes;
    for (const { fields } of items.filter((item) => 'fields' in item)) {
      const usual = layout.separator === ',' ? '.' : null;
      for (const index of [time, size])
        marks.add(decimalMarkOf(fields[index]?.trim() ?? '', usual));
      const name = fields[operation]!.trim().toLowerCase();
      if (!options.operations.has(name) && unknown.size < NAMED_OPERATION_COUNT_MAX)
        unknown.add(name);
    }
    rowCount += items.length;
    if (rowCount >= SURVEY_ROW_COUNT) break;
  }
  marks.delete(null);
  return { file, options, layout, unknown, mark: marks.size === 1 ? [...marks][0]! : null };
}

export class RequestRows {
  readonly times: RequestTimes;
  ignoredCount = 0;
  private readonly survey: Survey;

  constructor(survey: Survey) {
    this.survey = survey;
    this.times = new RequestTimes(survey.options.unit, survey.layout.timeHeader, survey.mark);
  }

  async *read(): AsyncGenerator<Row[]> {
    for await (const { items } of readRecords(this.survey.file, this.survey.options)) {
      yield items.map((item) => this.rowOf(item)).filter((row) => row !== null);
    }
  }

  private rowOf(item: CsvItem): Row | null {
    const { line } = item;
    if ('problem' in item) this.reject(line, item.problem);
    const {
      options,
      layout: { indexes, names },
      unknown,
    } = this.survey;
    const field = (index: number) => (index < 0 ? '' : (item.fields[index] ?? '').trim());
    const operation = field(indexes.operation).toLowerCase();
    const kind = options.operations.get(operation);
    if (kind === undefined) {
      if (operation === '') this.reject(line, 'the operation is empty');
      if (normalizeName(operation) === names[indexes.operation])
        this.reject(line, 'the header is repeated. Remove that line');
      const all = [...new Set([operation, ...unknown])].filter((name) => name !== '').map(show);
      const fix = suggestColumns(options, ['read=NAME', 'write=NAME']);
      this.reject(
        line,
        `the operation ${show(operation)} is unknown. Map ${all.join(', ')} with ${fix}, or with delete=NAME or ignore=NAME`,
      );
    }
    if (kind === null) {
      this.ignoredCount += 1;
      return null;
    }
    const clock = field(indexes.time);
    const time =
      indexes.date >= 0 && /^\d\d?:/.test(clock) && indexes.date !== indexes.time
        ? `${field(indexes.date)} ${clock}`
        : clock;
    const atMs = this.times.next(time);
    if (typeof atMs === 'string') this.reject(line, `the time ${show(time)} ${atMs}`);
    const key = field(indexes.key);
    const keyProblem = keyProblemOf(key);
    if (keyProblem !== null) this.reject(line, `the key ${show(key)} ${keyProblem}`);
    const count = this.integerOf(line, 'op_count', field(indexes.count)) ?? 1;
    if (count < 1 || count > REPEAT_COUNT_MAX)
      this.reject(line, `the op_count ${count} is not between 1 and ${REPEAT_COUNT_MAX}`);
    return {
      line,
      atMs,
      kind,
      key,
      size: this.integerOf(line, 'size', field(indexes.size)),
      count,
    };
  }

  private integerOf(line: number, column: string, text: string): number | null {
    if (text === '') return null;
    const value = isAbbreviated(text) ? 'rounded' : readInteger(text, this.survey.mark);
    if (typeof value === 'number' && value >= 0) return value;
    const problem = typeof value === 'number' ? 'is negative' : NUMBER_PROBLEMS[value];
    return this.reject(line, `the ${column} ${show(text)} ${problem}`);
  }

  private reject(line: number, problem: string): never {
    throw new InputError(`Line ${line} of ${this.survey.file}: ${problem}.`);
  }
}

const NUMBER_PROBLEMS = {
  'no number': 'is not a number',
  ambiguous: 'is ambiguous. Write it without a thousands separator',
  'too precise': 'is not an integer',
  'too large': 'is too large',
  rounded: 'may have been rounded by a spreadsheet. Save the column with all its digits',
};

function keyProblemOf(key: string): string | null {
  const { keyBytesMax } = defaultLimits;
  if (key === '') return 'is empty';
  if (Buffer.byteLength(key) > keyBytesMax)
    return `is longer than the limit of ${keyBytesMax} bytes`;
  return isAbbreviated(key) ? NUMBER_PROBLEMS.rounded : null;
}
