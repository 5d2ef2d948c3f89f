/**
 * The target of `--against http://…`: a table on any server that implements the DynamoDB API.
 * Only the requests that manage the table are retried here. Operations report whether their error
 * is retryable, so the load phase can retry them while a measurement counts them as errors.
 *
 * Invariant: the benchmark uses only the table with a random name that it creates.
 */
import { randomBytes } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { untilAborted } from '../../core/base/until-aborted.ts';
import { asSentence, messageOf } from '../../core/errors.ts';
import {
  ApiClient,
  ApiError,
  isApiError,
  RetryBackoff,
  UnreachableError,
} from '../../dynamodb/move/api-client.ts';
import { environmentOptions } from '../../dynamodb/move/environment.ts';
import { InputError } from '../../terminal/exit.ts';
import { StoreError } from '../workloads/store-error.ts';
import { type BenchStore, plainOperations } from './store.ts';
import type { Target } from './target.ts';

const REQUEST_TIMEOUT_MS = 10_000;

/** How long a new table may take to become active, and how often its status is polled. */
const CREATE_TIMEOUT_MS = 60_000;
const POLL_INTERVAL_MS = 100;

/** How long a request that manages the table is retried after throttling or a server error. */
const RETRY_TIMEOUT_MS = 60_000;
/** How long it is retried without a response. This is short, because the server may have stopped. */
const RECONNECT_TIMEOUT_MS = 2000;

const IN_USE = 'ResourceInUseException';
const NOT_FOUND = 'ResourceNotFoundException';

/** Sends a request about the benchmark's table. */
type Request = <T>(operation: string, body?: object) => Promise<T>;

/**
 * Creates the benchmark's table, and waits until it is active.
 * @throws {InputError} if the server is unreachable or refuses to create the table
 */
export async function openDynamoDb(
  url: string,
  label: string,
  signal: AbortSignal,
): Promise<Target> {
  const table = `ringlet-bench-${randomBytes(8).toString('hex')}`;
  // The client has a signal that never aborts, because it must delete the table after Ctrl-C.
  const client = new ApiClient(url, {
    ...environmentOptions(),
    signal: new AbortController().signal,
    retryTimeoutMs: 0,
    requestTimeoutMs: REQUEST_TIMEOUT_MS,
  });
  const request: Request = (operation, body) =>
    client.request(operation, { TableName: table, ...body });
  const close = () =>
    deleteTable(withRetries(request, client.signal)).catch((error: unknown) => {
      throw new Error(
        `Cannot remove the benchmark's table from ${label}: ${asSentence(messageOf(error))} Delete the table ${table} if the server still has it.`,
      );
    });
  const manage = withRetries(request, signal);
  let mayExist = false;
  try {
    await untilAborted(checkServer(manage), signal);
    mayExist = true;
    await manage('CreateTable', {
      AttributeDefinitions: [{ AttributeName: 'key', AttributeType: 'S' }],
      KeySchema: [{ AttributeName: 'key', KeyType: 'HASH' }],
      BillingMode: 'PAY_PER_REQUEST',
    }).catch((error: unknown) => {
      // The name is random, so an earlier attempt must have created the table.
      if (isApiError(error, IN_USE)) return;
      mayExist = !(error instanceof ApiError) || error.isTransient;
      throw error;
    });
    await untilActive(manage, signal);
  } catch (error) {
    const leftover = mayExist ? await close().then(() => '', messageOf) : '';
    if (leftover === '') signal.throwIfAborted();
    const advice =
      leftover ||
      'Check that a DynamoDB endpoint is running at that address, and that AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY allow creating a table there.';
    throw new InputError(`Cannot use ${label}: ${asSentence(messageOf(error))} ${advice}`);
  }
  const failed = new AbortController();
  return {
    label,
    durability: 'unknown (the DynamoDB API does not report it)',
    replicas: 'unknown (the DynamoDB API does not report them)',
    method: 'PutItem and strongly consistent GetItem on an on-demand table, without retries',
    isInProcess: false,
    store: storeOn(request, failed),
    failed: failed.signal,
    close,
  };
}

/** Adds retries with backoff. Unlike those of `ApiClient`, they give up early on a stopped server. */
function withRetries(request: Request, signal: AbortSignal, timeoutMs = RETRY_TIMEOUT_MS): Request {
  return async <T>(operation: string, body?: object) => {
    const backoff = new RetryBackoff(signal);
    const endMs = performance.now() + timeoutMs;
    let respondedMs = performance.now();
    for (;;) {
      try {
        return await request<T>(operation, body);
      } catch (error) {
        const nowMs = performance.now();
        if (error instanceof ApiError && error.isTransient && nowMs < endMs) respondedMs = nowMs;
        else if (!(error instanceof UnreachableError) || nowMs > respondedMs + RECONNECT_TIMEOUT_MS)
          throw error;
      }
      await backoff.wait();
    }
  };
}

/** Checks that the server implements the DynamoDB API, by asking for the table before it exists. */
async function checkServer(request: Request): Promise<void> {
  try {
    await request('DescribeTable');
  } catch (error) {
    if (isApiError(error, NOT_FOUND)) return;
    throw error;
  }
  throw new Error('the response is not in the format of the DynamoDB API');
}

/** Returns the status of the table, or `null` if the server does not find it. */
function statusOf(request: Request): Promise<string | null> {
  return request<{ Table?: { TableStatus?: string } }>('DescribeTable').then(
    (reply) => reply?.Table?.TableStatus ?? null,
    (error: unknown) => (isApiError(error, NOT_FOUND) ? null : Promise.reject(error)),
  );
}

async function untilActive(request: Request, signal: AbortSignal): Promise<void> {
  const endMs = performance.now() + CREATE_TIMEOUT_MS;
  while (performance.now() < endMs) {
    signal.throwIfAborted();
    // DescribeTable is eventually consistent, so it may not find a table that was just created.
    if ((await statusOf(request)) === 'ACTIVE') return;
    await setTimeout(POLL_INTERVAL_MS);
  }
  throw new Error(`the table did not become active within ${CREATE_TIMEOUT_MS / 1000} seconds`);
}

async function deleteTable(request: Request): Promise<void> {
  const endMs = performance.now() + CREATE_TIMEOUT_MS;
  do {
    try {
      await request('DeleteTable');
      return;
    } catch (error) {
      if (isApiError(error, NOT_FOUND)) return;
      // The table is in use while it is being created, or being deleted by an earlier attempt.
      if (!isApiError(error, IN_USE) || performance.now() > endMs) throw error;
    }
    await setTimeout(POLL_INTERVAL_MS);
  } while ((await statusOf(request)) !== 'DELETING');
}

function storeOn(request: Request, failed: AbortController): BenchStore {
  let probe: Promise<void> | null = null;
  const runProbe = async () => {
    const retrying = withRetries(request, failed.signal, 0);
    await retrying('DescribeTable').catch((error: unknown) => {
      if (error instanceof UnreachableError || isApiError(error, NOT_FOUND)) failed.abort(error);
    });
    probe = null;
  };
  const perform = async <T>(operation: string, body: object): Promise<T> => {
    try {
      return await request<T>(operation, body);
    } catch (error) {
      // One lost connection counts as an error. The comparison ends only if a second request
      // confirms that the server or the table is gone.
      let isRetryable = error instanceof ApiError && error.isTransient;
      if (error instanceof UnreachableError || isApiError(error, NOT_FOUND)) {
        probe ??= runProbe();
        await probe;
        isRetryable = !failed.signal.aborted;
      } else if (!(error instanceof ApiError)) throw error;
      throw new StoreError((error as Error).name, messageOf(error), { cause: error, isRetryable });
    }
  };
  const read = async (key: string) => {
    const body = { Key: { key: { S: key } }, ConsistentRead: true };
    const { Item } = await perform<{ Item?: { value: { B: string } } }>('GetItem', body);
    return Item === undefined ? undefined : Buffer.from(Item.value.B, 'base64');
  };
  const put = (key: string, value: Uint8Array) =>
    perform('PutItem', {
      Item: { key: { S: key }, value: { B: Buffer.from(value).toString('base64') } },
    });
  return {
    ...plainOperations(read, put),
    delete: (key) => perform('DeleteItem', { Key: { key: { S: key } } }),
    scan: () => Promise.reject(new StoreError('NO_SCANS', 'DynamoDB has no ordered key scans.')),
  };
}
