/**
 * A minimal HTTP client for any server that implements the DynamoDB API.
 *
 * Invariant: transient failures are retried with exponential backoff, so every request must be
 * idempotent.
 */

import { setTimeout } from 'node:timers/promises';
import { backoffMs, type JitteredBackoff } from '../../core/base/backoff.ts';
import { parsePlainJson } from '../../core/base/json-marks.ts';
import { isThrottling } from '../../core/base/transient.ts';
import { type Credentials, signedHeaders } from './request-signing.ts';

/** The backoff between retries of a request. */
const BACKOFF: JitteredBackoff = { firstMs: 25, maxMs: 5000, jitter: 0.5 };
/** How long a request is retried. A failure that lasts longer is unlikely to be transient. */
const RETRY_TIMEOUT_MS = 120_000;

/** An error response from the server. Its `name` is the DynamoDB error type. */
export class ApiError extends Error {
  /** True for throttling and server errors, after which the same request may succeed. */
  readonly isTransient: boolean;

  constructor(type: string, message: string, status = 400) {
    super(`${type}: ${message}`);
    this.name = type;
    this.isTransient = status >= 500 || status === 429 || isThrottling(type);
  }
}

/** The error for a request that got no response from the server. */
export class UnreachableError extends Error {
  override readonly name = 'UnreachableError';
}

export function isApiError(error: unknown, ...types: readonly string[]): boolean {
  return error instanceof ApiError && types.includes(error.name);
}

/** The exponential backoff of one retry loop: each `wait` sleeps longer, with jitter. */
export class RetryBackoff {
  private retryCount = 0;
  private readonly signal: AbortSignal;

  constructor(signal: AbortSignal) {
    this.signal = signal;
  }

  async wait(): Promise<void> {
    const delayMs = backoffMs(BACKOFF, this.retryCount++, { float: Math.random });
    await setTimeout(delayMs, undefined, { signal: this.signal });
  }
}

/** The URLs of a server's API, and the region for which requests are signed. */
export interface Endpoint {
  readonly root: URL;
  /** The URL of the Streams API. AWS has a separate host for it, while other servers use `root`. */
  readonly streamsRoot: URL;
  readonly region: string;
}

/**
 * Derives the API endpoints from a server's URL.
 *
 * @param region The region to use if the URL does not contain one.
 */
export function endpointOf(url: string, region: string): Endpoint {
  const root = new URL('/', url);
  const streamsRoot = new URL(root);
  const { hostname } = root;
  const [, ownRegion, suffix] =
    /^dynamodb(?:-fips)?\.([a-z\d-]+)\.(amazonaws\.com|api\.aws)(?:\.cn)?$/.exec(hostname) ?? [];
  if (ownRegion === undefined) return { root, streamsRoot, region };
  streamsRoot.hostname = `streams${suffix === 'api.aws' ? '-' : '.'}${hostname}`;
  return { root, streamsRoot, region: ownRegion };
}

export interface ApiClientOptions {
  readonly credentials: Credentials;
  /** The region to use if the server's URL does not contain one. */
  readonly region: string;
  readonly signal: AbortSignal;
  /** How long a request is retried. 0 disables retries. @default two minutes */
  readonly retryTimeoutMs?: number;
  /** How long one attempt waits for its response. @default the timeouts of `fetch` */
  readonly requestTimeoutMs?: number;
}

/** Executes DynamoDB API operations, either over HTTP or in process. */
export interface ApiCaller {
  /** The server's address, for error messages. */
  readonly url: string;
  /** Aborts any backoff or polling that is in progress. */
  readonly signal: AbortSignal;
  /**
   * Executes an operation and returns its response body.
   *
   * @throws {ApiError} If the server responds with an error.
   */
  request<T>(operation: string, body: object): Promise<T>;
}

export class ApiClient implements ApiCaller {
  readonly url: string;
  readonly signal: AbortSignal;
  /** The server's clock at its last response, as Unix time in seconds. */
  clockSeconds = 0;
  private readonly endpoint: Endpoint;
  private readonly credentials: Credentials;
  private readonly retryTimeoutMs: number;
  private readonly requestTimeoutMs: number | undefined;
  private hasResponded = false;

  constructor(url: string, options: ApiClientOptions) {
    const { credentials, region, signal, retryTimeoutMs = RETRY_TIMEOUT_MS } = options;
    this.url = url;
    this.signal = signal;
    this.endpoint = endpointOf(url, region);
    this.credentials = credentials;
    this.retryTimeoutMs = retryTimeoutMs;
    this.requestTimeoutMs = options.requestTimeoutMs;
  }

  /**
   * Sends a request, retrying transient failures, and returns the response body.
   *
   * @throws {ApiError} If the server responds with an error.
   * @throws {UnreachableError} If the server does not respond.
   */
  request<T>(operation: string, body: object): Promise<T> {
    return this.send(this.endpoint.root, `DynamoDB_20120810.${operation}`, JSON.stringify(body));
  }

  requestStreams<T>(operation: string, body: object): Promise<T> {
    return this.send(
      this.endpoint.streamsRoot,
      `DynamoDBStreams_20120810.${operation}`,
      JSON.stringify(body),
    );
  }

  private async send<T>(url: URL, target: string, body: string): Promise<T> {
    const endMs = performance.now() + this.retryTimeoutMs;
    const backoff = new RetryBackoff(this.signal);
    for (;;) {
      const result = await this.attempt<T>(url, target, body);
      if ('body' in result) return result.body;
      this.signal.throwIfAborted();
      // If the server has never responded, the URL is probably wrong, so the request is not
      // retried.
      const isHopeless = result.error instanceof UnreachableError && !this.hasResponded;
      if (!result.isTransient || isHopeless || performance.now() >= endMs) throw result.error;
      await backoff.wait();
    }
  }

  private async attempt<T>(
    url: URL,
    target: string,
    body: string,
  ): Promise<{ readonly body: T } | { readonly error: Error; readonly isTransient: boolean }> {
    const headers = { 'content-type': 'application/x-amz-json-1.0', 'x-amz-target': target };
    try {
      const response = await fetch(url, {
        method: 'POST',
        headers: signedHeaders({ url, headers, body }, this.credentials, this.endpoint.region),
        body,
        // Following a redirect would send this server's signed request to another server.
        redirect: 'error',
        signal:
          this.requestTimeoutMs === undefined ? null : AbortSignal.timeout(this.requestTimeoutMs),
      });
      const text = await response.text();
      this.hasResponded = true;
      this.clockSeconds = Date.parse(response.headers.get('date') ?? '') / 1000 || 0;
      // Some operations, such as TagResource, respond without a body.
      if (response.ok) return { body: parsePlainJson(text || '{}') as T };
      const error = errorOf(text, response.status);
      return { error, isTransient: error.isTransient };
    } catch (error) {
      const { cause, message } = error as Error & { readonly cause?: NodeJS.ErrnoException };
      const reason = cause?.code ?? cause?.message ?? message;
      return {
        error: new UnreachableError(`No response from ${url.origin}: ${reason}`),
        isTransient: true,
      };
    }
  }
}

/** Removes control characters, so that text from a server cannot control the terminal. */
function printable(text: string): string {
  return text.replace(/\p{Cc}+/gu, ' ');
}

function errorOf(text: string, status: number): ApiError {
  try {
    const body = parsePlainJson(text) as Record<string, unknown>;
    const type = String(body.__type ?? status).replace(/^.*#/, '');
    const message = String(body.message ?? body.Message ?? 'the server gave no reason');
    return new ApiError(printable(type), printable(message), status);
  } catch {
    return new ApiError(
      `status ${status}`,
      'the response is not in the format of the DynamoDB API',
      status,
    );
  }
}
