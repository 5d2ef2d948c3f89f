/** Loads the SDK's package for streams when the first watch needs it, and gives it a client. */
import { codeOf, RingletError } from '../errors.ts';
import type { StreamAccess } from './stream-reader.ts';
import type { TableConfig } from './table-options.ts';
import type { TableRequests } from './table-requests.ts';

/** AWS has hosts of their own for streams, which the SDK knows. Other servers have one for everything. */
const AWS_HOST = /\.(?:amazonaws\.com(?:\.cn)?|api\.aws)$/;

/** Call this after a request to the table. @throws {RingletError} RINGLET_UNSUPPORTED */
export async function loadStreams(
  { client, streams }: TableConfig,
  { lastRequest }: TableRequests,
): Promise<StreamAccess> {
  const commands = await import('@aws-sdk/client-dynamodb-streams').catch((cause: unknown) => {
    if (codeOf(cause) !== 'ERR_MODULE_NOT_FOUND') throw cause;
    const advice = 'npm install @aws-sdk/client-dynamodb-streams';
    const problem = "watch: the SDK's package for streams is missing";
    throw new RingletError('RINGLET_UNSUPPORTED', problem, { cause, advice });
  });
  if (streams !== undefined) return { commands, client: streams };
  if (lastRequest === null || client.config === undefined) {
    const problem = 'watch: `client` does not tell where the table is';
    throw new RingletError('RINGLET_UNSUPPORTED', problem, { advice: 'pass `streams`' });
  }
  const { protocol, hostname, port, path } = lastRequest;
  const endpoint = `${protocol}//${hostname}${port === undefined ? '' : `:${port}`}${path}`;
  // With the same connections there is nothing to close.
  const { region, credentials, requestHandler } = client.config;
  const place = AWS_HOST.test(hostname) ? {} : { endpoint };
  const own = new commands.DynamoDBStreamsClient({ region, credentials, requestHandler, ...place });
  return { commands, client: own };
}
