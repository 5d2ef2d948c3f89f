/**
 * Identifies the sender of a request. AWS SDKs send an invocation id in a header, which is the same
 * for all attempts. Under `ringlet try`, requests also carry their call sites and test (see
 * `lib/testing/try/preload/`).
 */
import type { IncomingHttpHeaders } from 'node:http';

export interface Sender {
  /** The SDK's invocation id, which is the same for all attempts of a request. */
  readonly invocation: string | null;
  readonly caller: Caller | null;
}

/**
 * The code and the test that a request comes from. Test processes send it to the server as JSON.
 */
export interface Caller {
  /**
   * The call sites in the project, innermost first, such as `/srv/shop/src/cart.ts:12`. Frames in
   * dependencies are omitted.
   */
  readonly places: readonly string[];
  /**
   * The number of leading call sites in `places` that come from the stack trace taken when the SDK
   * was called. The rest come from the stack trace taken when the request was sent.
   */
  readonly calledCount: number;
  /**
   * The full name of the running test as its runner builds it, or an empty string if it is unknown.
   */
  readonly test: string;
  /** The path of the running test's file, or an empty string if it is unknown. */
  readonly file: string;
  /**
   * A unique id of the incoming HTTP request that the application was handling, or an empty string
   * if there was none.
   */
  readonly call: string;
}

export const CALLER_HEADER = 'x-ringlet-caller';
/** The header with the address that a request had before `ringlet try` redirected it. */
export const ADDRESS_HEADER = 'x-ringlet-address';
/**
 * Separates the address in {@link ADDRESS_HEADER} from the ID of the emulator that the tests have
 * started at that address, if they have started one.
 */
export const EMULATOR_SEPARATOR = '#';
const INVOCATION_HEADER = 'amz-sdk-invocation-id';
/**
 * The Redis command whose argument is an encoded {@link Caller}. That caller applies to the
 * connection's following commands, until the next such command.
 */
export const CALLER_COMMAND = 'ringlet.caller';

/** Reads the sender from a request's headers, or returns `null` if they do not identify one. */
export function readSender(headers: IncomingHttpHeaders): Sender | null {
  const invocation = headers[INVOCATION_HEADER];
  const caller = headers[CALLER_HEADER];
  if (invocation === undefined && caller === undefined) return null;
  return {
    invocation: invocation === undefined ? null : String(invocation),
    caller: caller === undefined ? null : readCaller(String(caller)),
  };
}

export function writeCaller(caller: Caller): string {
  return encodeURIComponent(JSON.stringify(caller));
}

/**
 * Parses an encoded caller, or returns `null` if it is malformed. Any client can send the header,
 * so it is validated.
 */
export function readCaller(text: string): Caller | null {
  try {
    const { places, calledCount, test, file, call } = JSON.parse(
      decodeURIComponent(text),
    ) as Partial<Caller>;
    const isList =
      Array.isArray(places) && places.every((callSite) => typeof callSite === 'string');
    const isNamed = [test, file, call].every((one) => typeof one === 'string');
    if (!isList || !isNamed || typeof calledCount !== 'number') return null;
    return { places, calledCount, test: test!, file: file!, call: call! };
  } catch {
    return null;
  }
}
