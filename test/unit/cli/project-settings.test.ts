/** Finding the DynamoDB ports and endpoint variables in a project's configuration files. */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import test from 'ava';
import { readSettings } from '../../../lib/testing/try/project-settings.ts';

const files: Readonly<Record<string, string>> = {
  'jest-dynamodb-config.js': "module.exports = { tables: [], port: 8124, options: ['-inMemory'] };",
  'jest-dynalite-config.json': '{ "tables": [], "port": 8125 }',
  'docker-compose.yml':
    'services:\r\n  db:\r\n    image: amazon/dynamodb-local\r\n    ports:\r\n      - "8042:8000"\r\n  app:\r\n    command: app -port 9000\r\n    ports: ["9000:9000"]\r\n',
  'compose.test.yaml': 'services:\n  web:\n    ports: ["3000:8000"]\n',
  'compose.yml':
    'services:\n  db:\n    image: amazon/dynamodb-local\n    command: ["-jar", "DynamoDBLocal.jar", "-port", "4567"]\n    ports: ["8043:4567"]\n  web:\n    command: serve --port 8000\n    ports: ["3003:8000"]\n',
  '.env.local': '\ufeffexport DYNAMODB_ENDPOINT=http://localhost:8998\r\n',
  '.env.test':
    'PORT=3001\nDYNAMO_URL="http://localhost:8999"\nexport MY_DYNAMODB_ENDPOINT=http://x\nDYNAMO_TABLE=a\n',
  'server.js': 'const port = 3002;',
};

test('the DynamoDB ports of a project are found, and no others', (t) => {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-settings-'));
  t.teardown(() => fs.rmSync(folder, { recursive: true, force: true }));
  for (const [name, text] of Object.entries(files)) fs.writeFileSync(path.join(folder, name), text);
  fs.mkdirSync(path.join(folder, '.env'));
  const { ports } = readSettings(folder);
  t.deepEqual(ports.toSorted(), [8042, 8043, 8124, 8125, 8998, 8999]);
  t.deepEqual(readSettings(path.join(folder, 'none')).ports, []);
});
