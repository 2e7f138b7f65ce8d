import { describe, expect, it } from 'vitest';
import { HeaderField, HeaderFieldKind } from '../../../../src/protocol/http2/hpack/header-field.ts';

describe('a header field', () => {
  it.each([
    ['grpc-timeout', '20m', HeaderFieldKind.GRPC],
    [':method', 'POST', HeaderFieldKind.METHOD],
    [':scheme', 'http', HeaderFieldKind.SCHEME],
    [':authority', '', HeaderFieldKind.AUTHORITY],
    [':path', '/a', HeaderFieldKind.PATH],
    ['content-length', '5', HeaderFieldKind.CONTENT_LENGTH],
    ['te', 'trailers', HeaderFieldKind.REGULAR],
    ['x', 'caf\u00e9', HeaderFieldKind.REGULAR],
    [':path', '', HeaderFieldKind.MALFORMED],
    [':status', '200', HeaderFieldKind.MALFORMED],
    [':other', 'x', HeaderFieldKind.MALFORMED],
    ['', 'x', HeaderFieldKind.MALFORMED],
    ['Upper', 'x', HeaderFieldKind.MALFORMED],
    ['a b', 'x', HeaderFieldKind.MALFORMED],
    ['te', 'gzip', HeaderFieldKind.MALFORMED],
    ['connection', 'close', HeaderFieldKind.MALFORMED],
    ['upgrade', 'x', HeaderFieldKind.MALFORMED],
    ['x', 'a\r\nb', HeaderFieldKind.MALFORMED],
    ['x', 'a\0', HeaderFieldKind.MALFORMED],
    ['x', ' a', HeaderFieldKind.REGULAR],
    ['x', 'a\t', HeaderFieldKind.REGULAR],
  ])('%j: %j is of kind %i', (name, value, kind) => {
    expect(new HeaderField(name, value).kind).toBe(kind);
  });

  it('has the size of its name and value plus 32 bytes', () => {
    expect(new HeaderField('abc', 'de').size).toBe(37);
  });
});
