/** Describes Redis commands, DynamoDB requests and other HTTP requests as the calls of a story. */

import type { RedisReply } from '../../benchmarking/workloads/redis-reply.ts';
import {
  type HttpMessage,
  headerOf,
  type ReceivedReply,
  type SentRequest,
} from '../../benchmarking/workloads/simulation/network/framing.ts';
import { shorten } from '../../core/base/check.ts';
import { nameOf } from '../../emulators/redis/commands/command.ts';
import { findCommand } from '../../emulators/redis/commands/command-table.ts';
import type { Request } from '../../emulators/redis/request-parser.ts';
import { type Collection, itemKeyOf, type Touch } from './call-keys.ts';
import { shown } from './value-text.ts';

/** These fields have the same meaning as in a `ModuleCall`. */
interface Described {
  readonly method: string;
  readonly target: Collection & { readonly key: unknown };
  readonly subject: string;
  readonly text: string;
  readonly touches: Touch[];
  readonly ttlMs?: number;
}

type Outcome =
  | { result: string }
  | { error: { code: string; message: string; isUnknown: boolean } };

// biome-ignore lint/suspicious/noExplicitAny: a request of DynamoDB is untrusted JSON.
type Json = any;

const TEXT_LENGTH_MAX = 80;

const TABLE_METHODS: Readonly<Record<string, string>> = {
  ...{ GetItem: 'get', PutItem: 'set', UpdateItem: 'update', DeleteItem: 'delete' },
  ...{ TransactWriteItems: 'transaction', BatchWriteItem: 'batch' },
};

export class RequestCalls {
  /** The key attributes of the tables whose creation was recorded. */
  private readonly keyNames = new Map<string, string[]>();

  describe(request: SentRequest, isOwn: boolean): Described {
    if ('command' in request) return describeCommand(request.command);
    const [, operation] =
      /^DynamoDB\w*\.(\w+)/.exec(headerOf(request.http, 'x-amz-target') ?? '') ?? [];
    if (operation !== undefined) return this.describeOperation(operation, parsed(request.http));
    const text = request.http.words.join(' ');
    const method = isOwn ? 'request' : /^(GET|HEAD|OPTIONS) /.test(text) ? 'get' : 'update';
    const target = { kind: 'http', name: 'http', key: text } as const;
    return { method, target, subject: text, text: shorten(text, TEXT_LENGTH_MAX), touches: [] };
  }

  private describeOperation(operation: string, body: Json): Described {
    if (operation === 'CreateTable')
      this.keyNames.set(
        body.TableName,
        listOf(body.KeySchema).map((one) => one.AttributeName),
      );
    const isConditional = operation === 'PutItem' && 'ConditionExpression' in body;
    const method = isConditional ? 'add' : (TABLE_METHODS[operation] ?? 'page');
    const touches = partsOf(body).flatMap(({ TableName: name, Key, Item }): Touch[] => {
      const item = Object(Key ?? Item);
      const values = (this.keyNames.get(name) ?? Object.keys(Object(Key))).map((one) =>
        plain(item[one]),
      );
      if (values.length === 0 || values.includes(undefined)) return [];
      const key = values.length === 1 ? values[0] : values;
      return [touchOf({ kind: 'table', name }, key, method)];
    });
    const [first = itemKeyOf({ kind: 'table', name: body.TableName ?? 'DynamoDB' }, undefined)] =
      touches;
    const subjects = touches.map(({ subject }) => subject).join(', ') || (body.TableName ?? '');
    const detail =
      body.UpdateExpression ?? body.Statement ?? (body.Item && shown(plain({ M: body.Item })));
    const text = shorten([operation, subjects, detail].filter(Boolean).join(' '), TEXT_LENGTH_MAX);
    return {
      method,
      target: first,
      subject: touches.length > 0 ? first.subject : text,
      text,
      touches,
    };
  }
}

function touchOf(collection: Collection, key: unknown, method: string): Touch {
  return { ...itemKeyOf(collection, key), isWrite: !['get', 'page'].includes(method), detail: '' };
}

function parsed({ body }: HttpMessage): Json {
  try {
    return Object(JSON.parse(body));
  } catch {
    return {};
  }
}

const listOf = (value: unknown): Json[] => (Array.isArray(value) ? value.map(Object) : []);

/** Returns the parts of a request that each name one item. */
function partsOf(body: Json): Json[] {
  const ofTables = Object.entries<Json>(Object(body.RequestItems)).flatMap(([TableName, part]) =>
    [...listOf(part).flatMap(Object.values), ...listOf(part?.Keys).map((Key) => ({ Key }))].map(
      (one) => ({ ...one, TableName }),
    ),
  );
  return [body, ...ofTables, ...listOf(body.TransactItems).flatMap(Object.values).map(Object)];
}

/** Converts an attribute value of DynamoDB to the value that it stands for. */
function plain(attribute: Json): unknown {
  const [[type, value] = []] = Object.entries<Json>(Object(attribute));
  if (type === 'L') return listOf(value).map(plain);
  if (type !== 'M') return type === 'N' ? Number(value) : value;
  return Object.fromEntries(Object.entries(Object(value)).map(([name, one]) => [name, plain(one)]));
}

function describeCommand(request: Request): Described {
  const name = nameOf(request);
  const words = request.map(String);
  const options = words.slice(3).map((word) => word.toUpperCase());
  const { keys, isWrite } = accessOf(name, request);
  const isAdd = name === 'setnx' || (name === 'set' && options.includes('NX'));
  const isSet = ['set', 'setex', 'psetex', 'hset', 'hmset'].includes(name);
  const method = !isWrite
    ? 'get'
    : isAdd
      ? 'add'
      : isSet
        ? 'set'
        : /^(del|unlink)$/.test(name)
          ? 'delete'
          : 'update';
  const redis = { kind: 'redis', name: 'Redis key' } as const;
  const touches = keys.map((key) => touchOf(redis, key, method));
  // The source or the hash of a script would fill the line.
  const args = words
    .slice(1)
    .map((word, index) => (index === 0 && name.startsWith('eval') ? '…' : word));
  const text = shorten(
    [name.toUpperCase(), ...args].join(' ').replace(/\s+/g, ' '),
    TEXT_LENGTH_MAX,
  );
  const unit = options.findIndex((word) => name === 'set' && (word === 'EX' || word === 'PX'));
  const ttlMs = Number(options[unit + 1]) * (options[unit] === 'EX' ? 1000 : 1);
  const target = touches[0] ?? itemKeyOf(redis, undefined);
  return {
    method,
    target,
    subject: touches[0]?.subject ?? text,
    text,
    touches,
    ...(unit >= 0 && { ttlMs }),
  };
}

/** Looks a command up in the table of the server. An invalid one has no keys. */
function accessOf(name: string, request: Request): { keys: string[]; isWrite: boolean } {
  const words = request.map(String);
  if (name.startsWith('eval')) return { keys: words.slice(3, 3 + Number(words[2])), isWrite: true };
  try {
    const command = findCommand(name, request);
    if (!('keys' in command)) return { keys: [], isWrite: name === 'exec' };
    const [first, last, distance] = command.keys;
    const keys = words.slice(first, last === -1 ? undefined : last + 1);
    return {
      keys: keys.filter((_, index) => index % distance === 0),
      isWrite: command.kind === 'write',
    };
  } catch {
    return { keys: [], isWrite: false };
  }
}

/** @param reply It is `null` if the connection has closed first. */
export function outcomeOf(reply: ReceivedReply | null): Outcome {
  const failure = (code: string, message: string, isUnknown: boolean) => ({
    error: { code, message, isUnknown },
  });
  if (reply === null) return failure('a closed connection', 'The connection closed', true);
  if ('redis' in reply) {
    const { redis } = reply;
    if (!(redis instanceof Error)) return { result: shown(readable(redis)) };
    const code = redis.code === 'ERR' ? shorten(redis.message, TEXT_LENGTH_MAX) : redis.code;
    return failure(code, redis.message, redis.code === 'UNCERTAIN');
  }
  const status = Number(reply.http.words[1]);
  if (headerOf(reply.http, 'x-amzn-requestid') === undefined)
    return status < 500
      ? { result: `${status}` }
      : failure(`the status ${status}`, `status ${status}`, true);
  const { __type: type, message, Message, Item, Attributes, Count } = parsed(reply.http);
  if (status >= 400)
    return failure(String(type).replace(/.*#/, ''), String(message ?? Message), status >= 500);
  const item = Item ?? Attributes;
  return { result: item ? shown(plain({ M: item })) : Count === undefined ? '' : `${Count} items` };
}

function readable(reply: RedisReply): unknown {
  return Array.isArray(reply)
    ? reply.map(readable)
    : Buffer.isBuffer(reply)
      ? String(reply)
      : reply;
}
