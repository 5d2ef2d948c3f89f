/**
 * Parses the HTTP request line and headers for the fast path. It accepts only what SDKs typically
 * send, and leaves anything unusual to `node:http`.
 */
import { ADDRESS_HEADER, CALLER_HEADER, INVOCATION_HEADER } from '../sender.ts';
import { acceptedType, type RequestHeaders } from './request-handler.ts';

/** The parsed head of a request, whose body may not have arrived yet. */
export interface RequestHead {
  readonly headers: RequestHeaders;
  /** The offset at which the body starts. */
  readonly start: number;
  /** The size of the body in bytes. */
  readonly size: number;
}

/** Larger bodies are left to `node:http`, which enforces a request timeout. */
const BODY_BYTES_MAX = 1024 * 1024;

const FIRST_LINE = 'POST / HTTP/1.1\r\n';
const HEADERS = /^(?:[\w-]+:[^\r\n\0]*\r\n)+$/;

/** Parses the head of a request. Returns `null` if `node:http` must handle the request. */
export function parseRequestHead(bytes: Buffer): RequestHead | null {
  const headEnd = bytes.indexOf('\r\n\r\n') + 2;
  const head = bytes.toString('latin1', 0, headEnd);
  if (!head.startsWith(FIRST_LINE)) return null;
  const lines = head.slice(FIRST_LINE.length);
  if (!HEADERS.test(lines)) return null;
  let [type, target, signedDate, authorization, date, host, length]: (string | undefined)[] = [];
  let [invocation, caller, address]: (string | undefined)[] = [];
  for (let start = 0; start < lines.length; ) {
    const end = lines.indexOf('\r\n', start);
    const colon = lines.indexOf(':', start);
    const name = lines.slice(start, colon).toLowerCase();
    const value = lines.slice(colon + 1, end).trim();
    start = end + 2;
    switch (name) {
      case 'content-type':
        type = value;
        break;
      case 'content-length':
        if (length !== undefined) return null;
        length = value;
        break;
      case 'x-amz-target':
        target = value;
        break;
      case 'x-amz-date':
        signedDate = value;
        break;
      case 'authorization':
        authorization = value;
        break;
      case 'date':
        date = value;
        break;
      case 'host':
        host = value;
        break;
      case INVOCATION_HEADER:
        invocation = value;
        break;
      case CALLER_HEADER:
        caller = value;
        break;
      case ADDRESS_HEADER:
        address = value;
        break;
      case 'connection':
        if (value.toLowerCase() !== 'keep-alive') return null;
        break;
      case 'expect':
      case 'origin':
      case 'transfer-encoding':
      case 'upgrade':
        return null;
    }
  }
  const size = Number(length);
  if (String(size) !== length || !(size >= 0 && size <= BODY_BYTES_MAX)) return null;
  if (host === undefined) return null;
  const headers = {
    'content-type': type,
    'x-amz-target': target,
    'x-amz-date': signedDate,
    authorization,
    date,
    host,
    [INVOCATION_HEADER]: invocation,
    [CALLER_HEADER]: caller,
    [ADDRESS_HEADER]: address,
  };
  return acceptedType(headers) === null ? null : { headers, start: headEnd + 2, size };
}
