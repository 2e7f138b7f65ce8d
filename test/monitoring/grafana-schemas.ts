/**
 * Schemas for Grafana's provisioning files (apiVersion 1). Grafana ignores unknown keys, so these schemas reject them
 * to catch typos.
 */

const text = { type: 'string', minLength: 1 };
const number = { type: 'integer' };
const flag = { type: 'boolean' };

function createFileSchema(list: string, required: readonly string[], properties: object): object {
  return {
    type: 'object',
    additionalProperties: false,
    required: ['apiVersion', list],
    properties: {
      apiVersion: { const: 1 },
      [list]: {
        type: 'array',
        minItems: 1,
        items: { type: 'object', additionalProperties: false, required, properties },
      },
    },
  };
}

export const PROVIDERS = createFileSchema('providers', ['name', 'type', 'options'], {
  name: text,
  orgId: number,
  folder: text,
  folderUid: text,
  type: { const: 'file' },
  disableDeletion: flag,
  updateIntervalSeconds: number,
  allowUiUpdates: flag,
  options: {
    type: 'object',
    additionalProperties: false,
    required: ['path'],
    properties: { path: text, foldersFromFilesStructure: flag },
  },
});

export const SOURCES = createFileSchema('datasources', ['name', 'type', 'access', 'url'], {
  name: text,
  uid: { type: 'string', pattern: '^[\\w-]{1,40}$' },
  orgId: number,
  type: { const: 'prometheus' },
  access: { enum: ['proxy', 'direct'] },
  url: { type: 'string', pattern: '^https?://' },
  isDefault: flag,
  editable: flag,
  basicAuth: flag,
  basicAuthUser: text,
  withCredentials: flag,
  version: number,
  secureJsonData: { type: 'object', additionalProperties: text },
  jsonData: {
    type: 'object',
    additionalProperties: false,
    properties: {
      httpMethod: { enum: ['GET', 'POST'] },
      timeInterval: { type: 'string', pattern: '^\\d+[smh]$' },
    },
  },
});
