/**
 * Loads the CAs that are trusted by default: Node's bundle and the system's store, where companies install their own.
 * Node can read the system store too, but it prints a warning if a directory is missing, as in a minimal image, and
 * treats a list of directories as one path. This module searches the same paths as envoyproxy/ratelimit (Go's
 * defaults).
 */
import { readdirSync } from 'node:fs';
import tls from 'node:tls';
import { readOptionalFile } from '../../../runtime/optional-file.ts';

/** The paths of Debian and Alpine, Fedora, openSUSE, Red Hat and others. The first readable file is used. */
const BUNDLE_PATHS = [
  '/etc/ssl/certs/ca-certificates.crt',
  '/etc/pki/tls/certs/ca-bundle.crt',
  '/etc/ssl/ca-bundle.pem',
  '/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem',
  '/etc/ssl/cert.pem',
];
/** Every file in these directories is used. */
const CA_DIRECTORIES = ['/etc/ssl/certs', '/etc/pki/tls/certs'];
/** Far more than any CA store has. It bounds the cost of a misconfigured directory. */
const FILES_MAX = 2000;

const PEM = /-----BEGIN CERTIFICATE-----[A-Za-z0-9+/=\s]+-----END CERTIFICATE-----/g;

/** Overrides the default paths: SSL_CERT_FILE, and the colon-separated SSL_CERT_DIR. */
export interface SystemCaPaths {
  readonly file?: string;
  readonly folders?: string;
}

const cache = new Map<string, readonly string[]>();

/** Returns PEM certificates. They are read once, so adding a CA needs a restart, as in envoyproxy/ratelimit. */
export function getDefaultCas(paths: SystemCaPaths): readonly string[] {
  const key = JSON.stringify([paths.file, paths.folders]);
  return cache.getOrInsertComputed(key, () => readDefaultCas(paths));
}

function readDefaultCas({ file, folders }: SystemCaPaths): readonly string[] {
  const files = file === undefined ? BUNDLE_PATHS : [file];
  const bundle = files.map(readOptionalFile).find((text) => text !== '') ?? '';
  const folderFiles = (folders === undefined ? CA_DIRECTORIES : folders.split(':')).flatMap(
    listFiles,
  );
  const texts = [bundle, ...folderFiles.slice(0, FILES_MAX).map(readOptionalFile)];
  const found = texts.flatMap((text) => text.match(PEM) ?? []);
  // Most certificates appear several times, and each copy slows down every TLS context rebuild.
  return [...new Set([...tls.getCACertificates('default'), ...found].map(normalizePem))];
}

function normalizePem(pem: string): string {
  return pem.trim().replaceAll('\r', '');
}

function listFiles(folder: string): string[] {
  try {
    return readdirSync(folder).map((name) => `${folder}/${name}`);
  } catch {
    return [];
  }
}
