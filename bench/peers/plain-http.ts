/**
 * A baseline server that shows the cost of the DynamoDB HTTP API without a database: `node:http`,
 * JSON, a checksum and an in-memory map. It supports only the requests that `dynamo-http.ts` sends.
 * Its argument is the port.
 */
import { createServer } from 'node:http';
import { crc32 } from 'node:zlib';

interface Request {
  readonly Key?: { readonly key: { readonly S: string } };
  readonly Item?: { readonly key: { readonly S: string } };
}

const items = new Map<string, object>();

function responseTo({ Key, Item }: Request): object {
  if (Key !== undefined) return { Item: items.get(Key.key.S) };
  if (Item === undefined) return { TableDescription: {} };
  items.set(Item.key.S, Item);
  return {};
}

createServer((request, response) => {
  const chunks: Buffer[] = [];
  request.on('data', (chunk: Buffer) => chunks.push(chunk));
  request.on('end', () => {
    const text = JSON.stringify(responseTo(JSON.parse(Buffer.concat(chunks).toString())));
    response.writeHead(200, {
      'content-type': 'application/x-amz-json-1.0',
      'content-length': Buffer.byteLength(text),
      'x-amz-crc32': crc32(text),
    });
    response.end(text);
  });
}).listen(Number(process.argv[2]), '127.0.0.1');
