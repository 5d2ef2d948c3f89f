/**
 * The sender of a request. SDKs name each request in a header, the same for all attempts. `ringlet try` also lets the
 * programs that it runs say which lines a request comes from: see `preload.ts`.
 */

export interface Sender {
  /** The same for all attempts of a request. */
  readonly invocation: string | null;
  readonly caller: Caller | null;
}

/** The part of a program that a request comes from. */
export interface Caller {
  /** Its own lines, the innermost first, such as `/srv/shop/src/cart.ts:12`: those of packages are left out. */
  readonly places: readonly string[];
  /** The first of them that were noted when an SDK was called; the others when the request left. */
  readonly calledCount: number;
  /** The full name of the test that runs, as its runner builds it. '' if none is known. */
  readonly test: string;
  /** The file of that test, or ''. */
  readonly file: string;
  /** The request to the program's own server that led here, a name of its own for each; '' outside of them. */
  readonly call: string;
}

export const CALLER_HEADER = 'x-ringlet-caller';
/** Has the address that a tried program would have asked. */
export const ADDRESS_HEADER = 'x-ringlet-address';
export const INVOCATION_HEADER = 'amz-sdk-invocation-id';
/** Followed by a {@link Caller} as text. It is about all commands that the connection sends until the next one. */
export const CALLER_COMMAND = 'ringlet.caller';

export interface SenderHeaders {
  readonly [ADDRESS_HEADER]?: string | readonly string[] | undefined;
  readonly [CALLER_HEADER]?: string | readonly string[] | undefined;
  readonly [INVOCATION_HEADER]?: string | readonly string[] | undefined;
}

/** `null` if the headers say nothing. */
export function readSender(headers: SenderHeaders): Sender | null {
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

/** `null` if it is none: anybody may send such a header. */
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
