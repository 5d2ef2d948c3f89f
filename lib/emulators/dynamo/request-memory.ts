/**
 * Memory accounting for DynamoDB requests, covering their bodies and the items that they may read.
 * Each body has a size limit, and all connections share one `MemoryBudget`, so no number of slow
 * clients can exhaust memory.
 */

import type { Readable, Writable } from 'node:stream';
import { findExceededLimit } from '../../core/base/json-limits.ts';
import { parsePlainJson } from '../../core/base/json-marks.ts';
import { MemoryBudget } from '../memory-budget.ts';
import { DynamoError, validationError } from './errors.ts';
import type {
  BatchExecuteStatement,
  ExecuteStatement,
  ExecuteTransaction,
} from './requests/item-requests.ts';
import { tooDeep } from './values/attribute-value.ts';
import { ITEM_BYTES_MAX } from './values/item-size.ts';

const MB = 1024 * 1024;

/** The maximum size of a request, which is the same as in DynamoDB. */
const REQUEST_BYTES_MAX = 16 * MB;
/**
 * The memory that Node.js needs for a request in addition to its body. One packet can contain many
 * small requests.
 */
const HEAD_BYTES = 4096;
/** The maximum nesting depth of JSON. A batch with a maximally nested item needs 72 levels. */
const JSON_LIMITS = { depthMax: 100 };

/** The maximum size of a BatchGetItem response in DynamoDB. */
const BATCH_BYTES_MAX = 16 * MB;
/** The maximum size of a page: 1 MB, plus the item that crosses that limit. */
const PAGE_BYTES_MAX = MB + ITEM_BYTES_MAX;
const ITEM_COUNT_MAX = 100;

/**
 * The reasons why a body was not read: it is too large, the memory budget is exhausted, or the
 * client disconnected.
 */
type BodyProblem = 'too large' | 'too many' | 'cut off';

export class RequestBodies {
  private readonly memory: MemoryBudget;

  constructor(memory = new MemoryBudget()) {
    this.memory = memory;
  }

  /**
   * Reads a request body within the size limit and the memory budget.
   * @param response The body counts against the budget until this response closes.
   * @param announcedSize The value of the `Content-Length` header.
   */
  read(request: Readable, response: Writable, announcedSize = 0): Promise<Buffer | BodyProblem> {
    return new Promise((resolve) => {
      let chunks: Buffer[] = [];
      let size = 0;
      let heldBytes = 0;
      let isRejected = false;
      const hold = (size: number) => {
        const isHeld = this.memory.hold(size);
        if (isHeld) heldBytes += size;
        return isHeld;
      };
      const release = () => {
        this.memory.change(-heldBytes);
        heldBytes = 0;
        chunks = [];
      };
      const reject = (problem: BodyProblem) => {
        isRejected = true;
        release();
        resolve(problem);
      };
      request.on('data', (chunk: Buffer) => {
        // The rest of a rejected body is discarded, so that the client can finish sending and read
        // the response.
        if (isRejected) return;
        if (size + chunk.length > REQUEST_BYTES_MAX) return reject('too large');
        if (!hold(chunk.length)) return reject('too many');
        size += chunk.length;
        chunks.push(chunk);
      });
      if (announcedSize > REQUEST_BYTES_MAX) reject('too large');
      else if (!hold(HEAD_BYTES)) reject('too many');
      request.on('end', () => resolve(Buffer.concat(chunks)));
      request.on('close', () => resolve('cut off'));
      // Without a listener, an error would crash the process. The `close` event follows and cleans
      // up.
      request.on('error', () => {});
      response.on('close', release);
    });
  }
}

/**
 * Parses a request body as JSON.
 * @throws {DynamoError} SerializationException, or ValidationException if it is too deep or large
 */
export function parseBody(body: Buffer): unknown {
  const exceeded = findExceededLimit(body, JSON_LIMITS);
  if (exceeded === 'depth') throw tooDeep();
  if (exceeded !== null)
    throw validationError("The request is too large to parse within the server's heap limit");
  try {
    return parsePlainJson(body.toString());
  } catch {
    throw new DynamoError('SerializationException');
  }
}

export function memoryLimitError(): DynamoError {
  return new DynamoError(
    'ServiceUnavailable',
    'The server has reached its memory limit for requests in flight. Retry, or send fewer requests concurrently.',
  );
}

/**
 * Returns an upper bound for the bytes that a request reads.
 * @param given The request, which has not been validated yet.
 */
export function readBytesMaxOf(operation: string, given: unknown): number {
  const request = Object(given) as Readonly<Record<string, unknown>>;
  switch (operation) {
    case 'Query':
    case 'Scan':
    case 'ExecuteStatement':
      return PAGE_BYTES_MAX;
    case 'BatchGetItem':
      return Math.min(itemsSize(countIn(request.RequestItems)), BATCH_BYTES_MAX);
    case 'BatchWriteItem':
      return itemsSize(countIn(request.RequestItems));
    case 'BatchExecuteStatement':
      return itemsSize(lengthOf(request.Statements));
    case 'ExecuteTransaction':
      return itemsSize(lengthOf(request.TransactStatements));
    case 'TransactGetItems':
    case 'TransactWriteItems':
      return itemsSize(lengthOf(request.TransactItems));
    default:
      return ITEM_BYTES_MAX;
  }
}

/**
 * True if a request is read-only.
 * @param given The request, which has been executed and is therefore valid.
 */
export function isRead(operation: string, given: unknown): boolean {
  switch (operation) {
    case 'GetItem':
    case 'BatchGetItem':
    case 'TransactGetItems':
    case 'Query':
    case 'Scan':
    case 'GetRecords':
      return true;
    case 'ExecuteStatement':
      return isSelect(given as ExecuteStatement);
    case 'BatchExecuteStatement':
      return (given as BatchExecuteStatement).Statements.every(isSelect);
    case 'ExecuteTransaction':
      return (given as ExecuteTransaction).TransactStatements.every(isSelect);
    default:
      return false;
  }
}

function isSelect({ Statement: text }: { readonly Statement: string }): boolean {
  return /^\s*select\b/i.test(text);
}

function itemsSize(count: number): number {
  return Math.min(count, ITEM_COUNT_MAX) * ITEM_BYTES_MAX;
}

/** Counts the items of a batch, which has either a list of writes or `Keys` for each table. */
function countIn(tables: unknown): number {
  const parts = Object.values(Object(tables)) as unknown[];
  return parts.reduce<number>(
    (sum, part) => sum + lengthOf(part) + lengthOf((Object(part) as { Keys?: unknown }).Keys),
    0,
  );
}

function lengthOf(list: unknown): number {
  return Array.isArray(list) ? list.length : 0;
}
