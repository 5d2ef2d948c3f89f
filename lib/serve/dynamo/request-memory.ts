/**
 * The memory of requests: that of their bodies, and that of what they may read. Each body has a limit, and all connections
 * together have one: see `MemoryBudget`. So slow clients, however many, cannot fill the memory.
 */

import type { Readable, Writable } from 'node:stream';
import { MemoryBudget } from '../memory-budget.ts';
import { DynamoError } from './errors.ts';
import type {
  BatchExecuteStatement,
  ExecuteStatement,
  ExecuteTransaction,
} from './requests/item-requests.ts';
import { tooDeep } from './values/attribute-value.ts';
import { ITEM_BYTES_MAX } from './values/item-size.ts';

const MB = 1024 * 1024;

/** The service refuses larger requests too. */
const REQUEST_BYTES_MAX = 16 * MB;
/** Bytes that Node.js keeps for each request besides its body. Many small ones may come in one packet. */
const HEAD_BYTES = 4096;
/** Levels of JSON. An item in a batch whose lists are as deep as they may be needs 72. */
const JSON_DEPTH_MAX = 100;
const [QUOTE, BACKSLASH] = Buffer.from('"\\');
const [OPENING_BRACKET, CLOSING_BRACKET, OPENING_BRACE, CLOSING_BRACE] = Buffer.from('[]{}');

/** The most that the service returns of a batch. */
const BATCH_BYTES_MAX = 16 * MB;
/** A page, and the item that fills it. */
const PAGE_BYTES_MAX = MB + ITEM_BYTES_MAX;
const ITEM_COUNT_MAX = 100;

/** `cut off`: the client has gone before the end. */
type BodyProblem = 'too large' | 'too many' | 'cut off';

export class RequestBodies {
  private readonly memory: MemoryBudget;

  constructor(memory = new MemoryBudget()) {
    this.memory = memory;
  }

  /**
   * @param response The body counts until this is closed, since it is needed until then.
   * @param announcedSize What the client says that it sends.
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
        // Bytes that still arrive are dropped, so that the client gets to reading the answer.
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
      // `close` follows. Without a listener the error would end the process.
      request.on('error', () => {});
      response.on('close', release);
    });
  }
}

/** @throws {DynamoError} SerializationException; ValidationException if it is nested too deeply */
export function parseBody(body: Buffer): unknown {
  if (body.length > 2 * JSON_DEPTH_MAX && isDeep(body)) throw tooDeep();
  try {
    return JSON.parse(body.toString());
  } catch {
    throw new DynamoError('SerializationException');
  }
}

/** `JSON.parse` takes seconds for some megabytes of brackets. This takes milliseconds. */
function isDeep(json: Buffer): boolean {
  let depth = 0;
  let isInText = false;
  for (let index = 0; index < json.length; index++) {
    const byte = json[index];
    if (byte === QUOTE) isInText = !isInText;
    else if (byte === BACKSLASH) index++;
    else if (isInText) continue;
    else if (byte === OPENING_BRACKET || byte === OPENING_BRACE) {
      if (++depth > JSON_DEPTH_MAX) return true;
    } else if (byte === CLOSING_BRACKET || byte === CLOSING_BRACE) depth--;
  }
  return false;
}

export function memoryLimitError(): DynamoError {
  return new DynamoError(
    'ServiceUnavailable',
    'The server has reached its memory limit for requests in flight. Retry, or send fewer requests concurrently.',
  );
}

/** The most that a request may read. @param given Nothing of it was checked. */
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

/** Tells whether a request has only read. @param given It was carried out, so it is valid. */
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

/** The requests of a batch: for each table a list of writes, or `Keys`. */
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
