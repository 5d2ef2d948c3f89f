/**
 * Signs DynamoDB requests with AWS Signature Version 4. Most local servers accept any signature.
 */

import { createHmac, hash } from 'node:crypto';

export interface Credentials {
  readonly keyId: string;
  readonly secret: string;
  /** The session token, which only temporary credentials have. */
  readonly sessionToken?: string | undefined;
}

interface SignedRequest {
  /** The URL of the request, which must be a POST to the root path of a host. */
  readonly url: URL;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

/**
 * Returns the request's headers with the signature headers added. The given header names must be
 * lowercase.
 */
export function signedHeaders(
  { url, headers, body }: SignedRequest,
  { keyId, secret, sessionToken }: Credentials,
  region: string,
  date = new Date(),
): Record<string, string> {
  const time = date.toISOString().replace(/[-:]|\.\d+/g, '');
  const scope = [time.slice(0, 8), region, 'dynamodb', 'aws4_request'];
  const sent: Record<string, string> = { ...headers, 'x-amz-date': time };
  if (sessionToken !== undefined) sent['x-amz-security-token'] = sessionToken;
  // The Host header is signed but not returned, because `fetch` sets it automatically.
  const signed = Object.entries({ ...sent, host: url.host }).sort(([a], [b]) => (a < b ? -1 : 1));
  const names = signed.map(([name]) => name).join(';');
  const lines = signed.map(([name, value]) => `${name}:${value.trim()}\n`).join('');
  const canonical = ['POST', '/', '', lines, names, hash('sha256', body)].join('\n');
  const text = ['AWS4-HMAC-SHA256', time, scope.join('/'), hash('sha256', canonical)].join('\n');
  const key = scope.reduce<string | Buffer>(
    (key, part) => createHmac('sha256', key).update(part).digest(),
    `AWS4${secret}`,
  );
  const signature = createHmac('sha256', key).update(text).digest('hex');
  const authorization = `AWS4-HMAC-SHA256 Credential=${keyId}/${scope.join('/')}, SignedHeaders=${names}, Signature=${signature}`;
  return { ...sent, authorization };
}
