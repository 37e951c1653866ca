/// The settings of the Rust Tansu (now Nisshi), for users who bring its command line or its variables.
module internal Tansu.CommandLine.RustTansu

/// Returns the flag that has the same meaning here. Any other argument stays.
let flagFor (argument: string) =
    match argument with
    | "--kafka-cluster-id" -> BrokerFlags.ClusterId.Name
    | "--kafka-listener-url" -> BrokerFlags.ListenerUrl.Name
    | "--kafka-advertised-listener-url" -> BrokerFlags.AdvertisedListenerUrl.Name
    | "--prometheus-listener-url" -> BrokerFlags.MetricsListenerUrl.Name
    | other -> other

/// Returns the migration hint for a flag, subcommand or variable that has no direct equivalent.
let hintFor (name: string) =
    match name with
    | "--schema-registry"
    | "--schema-registry-cache-expiry"
    | "SCHEMA_REGISTRY" ->
        Some "set --schema-registry-listener-url, and register each schema with `tansu schema register`"
    | "iceberg"
    | "delta"
    | "parquet"
    | "--data-lake"
    | "DATA_LAKE" -> Some "set --lake-url, and the topic config tansu.lake to iceberg, delta or parquet"
    | "--iceberg-catalog"
    | "ICEBERG_CATALOG" -> Some "set --lake-catalog-url"
    | "--iceberg-namespace"
    | "--iceberg-warehouse"
    | "ICEBERG_NAMESPACE"
    | "ICEBERG_WAREHOUSE" -> Some "set namespace and warehouse in --lake-catalog-properties"
    | "--otlp-endpoint-url"
    | "PROMETHEUS_LISTENER_URL" -> Some "let Prometheus scrape the port of --metrics-listener-url"
    | "--authentication" -> Some "set --listener-url sasl+tcp://host:port and --admin-user"
    | "--cert"
    | "--key" -> Some "set --listener-url tls://host:port, --tls-certificate and --tls-key"
    | "--silent" -> Some "set --log-level warning"
    | _ -> None
    |> Option.map (fun remedy -> $" It is a setting of the Rust Tansu. Here, {remedy}.")
