/* Renders one dashboard with Perses components: `/?board=NAME` shows /boards/NAME.json. */
import { CssBaseline, ThemeProvider } from '@mui/material';
import {
  ChartsProvider,
  generateChartsTheme,
  getTheme,
  SnackbarProvider,
} from '@perses-dev/components';
import { ViewDashboard } from '@perses-dev/dashboards';
import {
  dynamicImportPluginLoader,
  getPluginModuleCompoundKey,
  PluginRegistry,
} from '@perses-dev/plugin-system';
import * as prometheus from '@perses-dev/prometheus-plugin';
import * as stat from '@perses-dev/stat-chart-plugin';
import * as table from '@perses-dev/table-plugin';
import * as timeseries from '@perses-dev/timeseries-chart-plugin';
import { QueryClient, QueryClientProvider } from '@tanstack/react-query';
import { createRoot } from 'react-dom/client';
import { BrowserRouter } from 'react-router-dom';
import { QueryParamProvider } from 'use-query-params';
import { ReactRouter6Adapter } from 'use-query-params/adapters/react-router-6';

/* The page's server proxies this URL to Prometheus. The short interval gives one point per scrape. */
const SOURCE = {
  kind: 'GlobalDatasource',
  metadata: { name: 'prometheus' },
  spec: {
    default: true,
    plugin: {
      kind: 'PrometheusDatasource',
      spec: { directUrl: '/prometheus', scrapeInterval: '5s' },
    },
  },
};
const datasources = {
  getDatasource: async () => undefined,
  getGlobalDatasource: async () => SOURCE,
  listDatasources: async () => [],
  listGlobalDatasources: async () => [SOURCE],
  buildProxyUrl: () => '/prometheus',
};

/* A package exports its plugins by name, but the registry looks them up by kind, name and version. */
function toPluginImport(exports) {
  const resource = exports.getPluginModule();
  const { version } = resource.metadata;
  const entries = resource.spec.plugins.map(({ kind, spec: { name } }) => [
    getPluginModuleCompoundKey({ kind, name, version }),
    exports[name],
  ]);
  return { resource, importPlugin: async () => Object.fromEntries(entries) };
}

const plugins = dynamicImportPluginLoader(
  [prometheus, stat, table, timeseries].map(toPluginImport),
);
const theme = getTheme('light');
const queries = new QueryClient({ defaultOptions: { queries: { retry: 0 } } });

const board = new URLSearchParams(location.search).get('board');
const dashboard = await (await fetch(`/boards/${board}.json`)).json();
createRoot(document.getElementById('root')).render(
  <BrowserRouter>
    <QueryParamProvider adapter={ReactRouter6Adapter}>
      <ThemeProvider theme={theme}>
        <CssBaseline />
        <ChartsProvider chartsTheme={generateChartsTheme(theme, {})}>
          <SnackbarProvider>
            <QueryClientProvider client={queries}>
              <PluginRegistry
                pluginLoader={plugins}
                defaultPluginKinds={{
                  Panel: 'TimeSeriesChart',
                  TimeSeriesQuery: 'PrometheusTimeSeriesQuery',
                }}
              >
                <ViewDashboard
                  dashboardResource={dashboard}
                  datasourceApi={datasources}
                  isReadonly
                  isVariableEnabled
                  isDatasourceEnabled={false}
                />
              </PluginRegistry>
            </QueryClientProvider>
          </SnackbarProvider>
        </ChartsProvider>
      </ThemeProvider>
    </QueryParamProvider>
  </BrowserRouter>,
);
