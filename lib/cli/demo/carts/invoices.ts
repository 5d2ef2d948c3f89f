/**
 * Reads a shop's invoices from a CSV file. It supports both releases of the UCI "Online Retail"
 * data set, including files that were saved again by other programs. Each invoice line stands for
 * one product that was added to a cart.
 */
import { show } from '../../../core/base/check.ts';
import { InputError } from '../../../terminal/exit.ts';
import type { CsvItem, CsvProblem } from '../../../terminal/input/csv.ts';
import { type CsvBatch, readTable } from '../../../terminal/input/csv-table.ts';
import {
  type DecimalMark,
  decimalMarkOf,
  type NoDecimal,
  readDecimal,
} from '../../../terminal/input/decimals.ts';
import type { CartLine } from './cart.ts';
import {
  type Column,
  findColumns,
  type InvoiceColumns,
  missingColumns,
} from './invoice-columns.ts';

/** One valid line of the file. Its line number is the ID of the cart line. */
export interface InvoiceLine {
  readonly invoice: string;
  readonly cartLine: CartLine;
}

/** The result of a first pass over the file, which the second pass needs to parse the lines. */
export interface InvoiceSurvey {
  /** The number of lines below the header, including invalid ones. */
  readonly lineCount: number;
  readonly decimalMark: DecimalMark | null;
}

/** The maximum length of an invoice number or a stock code, in characters. */
const NAME_LENGTH_MAX = 200;

/**
 * Reads up to `lineMax` invoice lines, to count them and to detect the file's decimal mark.
 * @throws {InputError} if none of the lines is valid
 */
export async function surveyInvoices(
  file: string,
  lineMax: number,
  signal: AbortSignal,
): Promise<InvoiceSurvey> {
  const marks = new Set<DecimalMark>();
  let lineCount = 0;
  let problem: CsvProblem | null = null;
  let hasUsable = false;
  for await (const { columns, items } of readRecords(file)) {
    signal.throwIfAborted();
    // In a comma-separated file, the decimal mark is assumed to be a point unless a number proves
    // otherwise.
    const usual = columns.separator === ',' ? '.' : null;
    for (const item of items.slice(0, lineMax - lineCount)) {
      lineCount += 1;
      if ('fields' in item) {
        for (const index of [columns.indexes.quantity, columns.indexes.price]) {
          const mark = decimalMarkOf(item.fields[index]!, usual);
          if (mark !== null) marks.add(mark);
        }
      }
      if (hasUsable) continue;
      const readings = (['.', ','] as const).map((mark) => invoiceLineOf(item, columns, mark));
      hasUsable = readings.some((reading) => 'invoice' in reading);
      problem ??= readings.find((reading) => 'problem' in reading) ?? null;
    }
    if (lineCount === lineMax) break;
  }
  if (lineCount === 0) throw new InputError(`${file} has a header but no invoice lines.`);
  if (!hasUsable) {
    const { line, problem: reason } = problem!;
    throw new InputError(
      `${file} has no valid invoice lines. The first problem is on line ${line}: ${reason}.`,
    );
  }
  return { lineCount, decimalMark: marks.size === 1 ? [...marks][0]! : null };
}

/**
 * Yields the invoice lines of a file in order and in batches. An invalid line is yielded as a
 * {@link CsvProblem}.
 * @param decimalMark The mark that {@link surveyInvoices} has detected.
 * @throws {InputError} if the file cannot be read or has no header with the invoice columns
 */
export async function* readInvoices(
  file: string,
  decimalMark: DecimalMark | null,
): AsyncGenerator<(InvoiceLine | CsvProblem)[]> {
  for await (const { columns, items } of readRecords(file)) {
    yield items.map((item) => invoiceLineOf(item, columns, decimalMark));
  }
}

/** Yields the CSV records below the header, in batches. */
export function readRecords(file: string): AsyncGenerator<CsvBatch<InvoiceColumns>> {
  return readTable(file, findColumns, (lines) => {
    const reason = lines.length === 0 ? 'the file is empty' : missingColumns(lines);
    return `Cannot find a header in ${file}: ${reason}. Pass a CSV file with the columns InvoiceNo, StockCode, Quantity and UnitPrice.`;
  });
}

const NUMBER_PROBLEMS: Readonly<Record<NoDecimal, string>> = {
  'no number': 'is not a number',
  ambiguous: 'is ambiguous (write it without a thousands separator)',
  'too precise': 'has more than three decimal places',
  'too large': 'is too large',
};

const COLUMN_LABELS: Readonly<Record<Column, string>> = {
  invoice: 'InvoiceNo',
  stockCode: 'StockCode',
  quantity: 'Quantity',
  price: 'UnitPrice',
};

export function invoiceLineOf(
  item: CsvItem,
  { indexes }: InvoiceColumns,
  mark: DecimalMark | null,
): InvoiceLine | CsvProblem {
  if ('problem' in item) return item;
  const { line, fields } = item;
  const reject = (column: Column, problem: string): CsvProblem => {
    return {
      line,
      problem: `${COLUMN_LABELS[column]} ${show(fields[indexes[column]])} ${problem}`,
    };
  };
  // Unicode has two encodings for an accented letter. Names are normalized, so that those that look
  // the same are equal.
  const invoice = fields[indexes.invoice]!.trim().normalize();
  const invoiceProblem = nameProblemOf(invoice);
  if (invoiceProblem !== null) return reject('invoice', invoiceProblem);
  const stockCode = fields[indexes.stockCode]!.trim().normalize();
  const codeProblem = nameProblemOf(stockCode);
  if (codeProblem !== null) return reject('stockCode', codeProblem);
  const quantity = readDecimal(fields[indexes.quantity]!, 0, mark);
  if (quantity === 'too precise') return reject('quantity', 'is not an integer');
  if (typeof quantity === 'string') return reject('quantity', NUMBER_PROBLEMS[quantity]);
  const priceThousandths = readDecimal(fields[indexes.price]!, 3, mark);
  if (typeof priceThousandths === 'string') {
    return reject('price', NUMBER_PROBLEMS[priceThousandths]);
  }
  return { invoice, cartLine: { id: line, stockCode, quantity, priceThousandths } };
}

function nameProblemOf(text: string): string | null {
  if (text === '' || text.length > NAME_LENGTH_MAX) return 'is empty or too long';
  return text.includes('\ufffd') ? 'is not valid UTF-8 (save the file as UTF-8)' : null;
}
