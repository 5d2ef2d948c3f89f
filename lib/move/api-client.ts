/**
 * A client of DynamoDB's API for any server that speaks it.
 *
 * Invariant: a request that may succeed later is sent again, with growing pauses. So every request must be one
 * that can be carried out twice.
 */

import { setTimeout } from 'node:timers/promises';
import { backoffMs, type JitteredBackoff } from '../core/base/backoff.ts';
import { isThrottling } from '../core/base/transient.ts';
import { type Credentials, signedHeaders } from './request-signing.ts';

/** The backoff between retries of a request. */
const BACKOFF: JitteredBackoff = { firstMs: 25, maxMs: 5000, jitter: 0.5 };
/** A server that fails for longer than this has a problem that waiting does not solve. */
const PATIENCE_MS = 120_000;

/** The server has answered with an error. Its name is the type that DynamoDB gives it. */
export class ApiError extends Error {
  constructor(type: string, message: string) {
    super(`${type}: ${message}`);
    this.name = type;
  }
}

/** There is no answer from the server. */
export class UnreachableError extends Error {
  override readonly name = 'UnreachableError';
}

export function isApiError(error: unknown, ...types: readonly string[]): boolean {
  return error instanceof ApiError && types.includes(error.name);
}

/** Waits longer each time. */
export class Pauses {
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

/** Where a server's operations are, and in which region requests to them are signed. */
export interface Endpoint {
  readonly root: URL;
  /** AWS has a host of its own for streams, all others have one for everything. */
  readonly streamsRoot: URL;
  readonly region: string;
}

/** @param region For servers whose address does not name one. */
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
  /** For servers whose address does not name one. */
  readonly region: string;
  readonly signal: AbortSignal;
}

/** Carries out operations of the API, wherever. */
export interface ApiCaller {
  /** Where that is, for messages. */
  readonly url: string;
  /** Ends what waits. */
  readonly signal: AbortSignal;
  /** @throws {ApiError} */
  request<T>(operation: string, body: object): Promise<T>;
}

export class ApiClient implements ApiCaller {
  readonly url: string;
  readonly signal: AbortSignal;
  /** The server's clock at its last answer, in seconds since 1970. */
  clockSeconds = 0;
  private readonly endpoint: Endpoint;
  private readonly credentials: Credentials;
  private hasAnswered = false;

  constructor(url: string, { credentials, region, signal }: ApiClientOptions) {
    this.url = url;
    this.signal = signal;
    this.endpoint = endpointOf(url, region);
    this.credentials = credentials;
  }

  /** @throws {ApiError} {@link UnreachableError} */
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
    const endMs = performance.now() + PATIENCE_MS;
    const pauses = new Pauses(this.signal);
    for (;;) {
      const answer = await this.attempt<T>(url, target, body);
      if ('body' in answer) return answer.body;
      this.signal.throwIfAborted();
      // An address that has never answered is probably wrong.
      const isHopeless = answer.error instanceof UnreachableError && !this.hasAnswered;
      if (!answer.isTransient || isHopeless || performance.now() > endMs) throw answer.error;
      await pauses.wait();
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
        // A redirection would send what is signed for this server to another one.
        redirect: 'error',
      });
      const text = await response.text();
      this.hasAnswered = true;
      this.clockSeconds = Date.parse(response.headers.get('date') ?? '') / 1000 || 0;
      // Some operations answer without a body, such as TagResource.
      if (response.ok) return { body: JSON.parse(text || '{}') as T };
      const error = errorOf(text, response.status);
      return { error, isTransient: response.status >= 500 || isThrottling(error.name) };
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

/** Another server's text must not control the terminal. */
function printable(text: string): string {
  return text.replace(/\p{Cc}+/gu, ' ');
}

function errorOf(text: string, status: number): ApiError {
  try {
    const body = JSON.parse(text) as Record<string, unknown>;
    const type = String(body.__type ?? status).replace(/^.*#/, '');
    const message = String(body.message ?? body.Message ?? 'the server gave no reason');
    return new ApiError(printable(type), printable(message));
  } catch {
    return new ApiError(
      `status ${status}`,
      'the response is not in the format of the DynamoDB API',
    );
  }
}
