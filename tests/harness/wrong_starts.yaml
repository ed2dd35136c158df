kubelet:
  --config=syntax: '1 E "command failed" err="failed to load kubelet config file, path: syntax, error: failed to load Kubelet config file syntax, error failed to decode: yaml: line 2: mapping values are not allowed in this context"'
  --config=kubelet-type.yaml: '1 E "command failed" err="failed to load kubelet config file, path: kubelet-type.yaml, error: failed to load Kubelet config file kubelet-type.yaml, error failed to decode: json: cannot unmarshal string into Go struct field KubeletConfiguration.clusterDNS of type []string"'
  --config=kubelet-duration.yaml: '1 E "command failed" err="failed to load kubelet config file, path: kubelet-duration.yaml, error: failed to load Kubelet config file kubelet-duration.yaml, error failed to decode: time: invalid duration \"soon\""'
  --rotate-certificates --kubeconfig=none: '1 E "command failed" err="failed to run Kubelet: unable to load kubeconfig: stat none: no such file or directory"'
  --rotate-certificates --kubeconfig=empty: '1 E "command failed" err="failed to run Kubelet: unable to load kubeconfig: invalid configuration: no configuration has been provided, try setting KUBERNETES_MASTER environment variable"'
  --rotate-certificates --bootstrap-kubeconfig=none --kubeconfig=old.conf: '1 E "command failed" err="failed to run Kubelet: unable to load bootstrap kubeconfig: stat none: no such file or directory"'
  --container-runtime-endpoint=http://127.0.0.1:1: keeps running
  --port=99999: '1 E "command failed" err="failed to validate kubelet configuration, error: invalid configuration: port (--port) 99999 must be between 1 and 65535, inclusive, path: &TypeMeta{Kind:,APIVersion:,}"'
  --max-pods=-1: '1 E "command failed" err="failed to validate kubelet configuration, error: invalid configuration: maxPods (--max-pods) -1 must not be a negative number, path: &TypeMeta{Kind:,APIVersion:,}"'
kube-scheduler:
  --nope: '1 Error: unknown flag: --nope'
  --v=x: '1 Error: invalid argument "x" for "-v, --v" flag: strconv.ParseUint: parsing "x": invalid syntax'
  extra: '1 Error: "kube-scheduler" does not take any arguments, got ["extra"]'
  --logging-format=xml: '1 format: Invalid value: "xml": Unsupported log format'
  --tls-cert-file=none: '1 E "command failed" err="open none: no such file or directory"'
  --tls-private-key-file=none: '1 E "command failed" err="open none: no such file or directory"'
  --secure-port=x: '1 Error: invalid argument "x" for "--secure-port" flag: strconv.ParseInt: parsing "x": invalid syntax'
  --bind-address=192.0.2.9: '1 E "command failed" err="failed to create listener: failed to listen on 192.0.2.9:10259: listen tcp 192.0.2.9:10259: bind: cannot assign requested address"'
  --tls-min-version=1.2: 1 E "command failed" err="unknown tls version \"1.2\""
  --tls-cipher-suites=X: 1 E "command failed" err="Cipher suite X not supported or doesn't exist"
  --leader-elect=maybe: '1 Error: invalid argument "maybe" for "--leader-elect" flag: strconv.ParseBool: parsing "maybe": invalid syntax'
  --port=0: '1 Error: unknown flag: --port'
  --kubeconfig=none: '1 E "command failed" err="stat none: no such file or directory"'
  --kubeconfig=empty: '1 E "command failed" err="invalid configuration: no configuration has been provided, try setting KUBERNETES_MASTER environment variable"'
  --kubeconfig=syntax: '1 E "command failed" err="error loading config file \"syntax\": yaml: line 2: mapping values are not allowed in this context"'
  --config=none: '1 E "command failed" err="open none: no such file or directory"'
kube-controller-manager:
  --nope: '1 Error: unknown flag: --nope'
  --v=x: '1 Error: invalid argument "x" for "-v, --v" flag: strconv.ParseUint: parsing "x": invalid syntax'
  extra: '1 Error: "kube-controller-manager" does not take any arguments, got ["extra"]'
  --tls-cert-file=none: '1 E "command failed" err="open none: no such file or directory"'
  --tls-private-key-file=none: '1 E "command failed" err="open none: no such file or directory"'
  --secure-port=x: '1 Error: invalid argument "x" for "--secure-port" flag: strconv.ParseInt: parsing "x": invalid syntax'
  --bind-address=192.0.2.9: '1 E "command failed" err="failed to create listener: failed to listen on 192.0.2.9:10257: listen tcp 192.0.2.9:10257: bind: cannot assign requested address"'
  --tls-min-version=1.2: 1 E "command failed" err="unknown tls version \"1.2\""
  --tls-cipher-suites=X: 1 E "command failed" err="Cipher suite X not supported or doesn't exist"
  --leader-elect=maybe: '1 Error: invalid argument "maybe" for "--leader-elect" flag: strconv.ParseBool: parsing "maybe": invalid syntax'
  --port=0: '1 Error: unknown flag: --port'
  --kubeconfig=none: '1 E "command failed" err="stat none: no such file or directory"'
  --kubeconfig=empty: '1 E "command failed" err="invalid configuration: no configuration has been provided, try setting KUBERNETES_MASTER environment variable"'
  --controllers=x: 1 E "command failed" err="\"x\" is not in the list of known controllers"
  --node-monitor-period=5: '1 Error: invalid argument "5" for "--node-monitor-period" flag: time: missing unit in duration "5"'
kube-apiserver:
  --nope: '1 Error: unknown flag: --nope'
  --v=x: '1 Error: invalid argument "x" for "-v, --v" flag: strconv.ParseUint: parsing "x": invalid syntax'
  extra: '1 Error: "kube-apiserver" does not take any arguments, got ["extra"]'
  --client-ca-file=none: '1 E "command failed" err="open none: no such file or directory"'
  --secure-port=99999: 1 E "command failed" err="--secure-port 99999 must be between 1 and 65535, inclusive. It cannot be turned off with 0"
  --secure-port=x: '1 Error: invalid argument "x" for "--secure-port" flag: strconv.ParseInt: parsing "x": invalid syntax'
  --tls-min-version=1.2: 1 E "command failed" err="unknown tls version \"1.2\""
  --tls-cipher-suites=X: 1 E "command failed" err="Cipher suite X not supported or doesn't exist"
  --authorization-mode=X: 1 E "command failed" err="authorization-mode \"X\" is not a valid mode"
  --authorization-mode=Webhook: 1 E "command failed" err="authorization-mode Webhook's authorization config file not passed"
  --authorization-mode=ABAC: 1 E "command failed" err="authorization-mode ABAC's authorization policy file not passed"
  --enable-admission-plugins=X: 1 E "command failed" err="enable-admission-plugins plugin \"X\" is unknown"
  --disable-admission-plugins=X: 1 E "command failed" err="disable-admission-plugins plugin \"X\" is unknown"
  --audit-log-path=- --audit-policy-file=none: '1 E "command failed" err="loading audit policy file: failed to read file path \"none\": open none: no such file or directory"'
  --audit-log-path=- --audit-policy-file=syntax: '1 E "command failed" err="loading audit policy file: failed decoding: yaml: line 2: mapping values are not allowed in this context: from file syntax"'
  --encryption-provider-config=none: '1 E "command failed" err="error while parsing file: error while loading file: error reading encryption provider configuration file \"none\": open none: no such file or directory"'
  --encryption-provider-config=syntax: '1 E "command failed" err="error while parsing file: error decoding encryption provider configuration file \"syntax\": yaml: line 2: mapping values are not allowed in this context"'
  --admission-control-config-file=none: '1 E "command failed" err="failed to apply admission: failed to read plugin config: unable to read admission control configuration from \"none\" [open none: no such file or directory]"'
  --authentication-config=none: '1 E "command failed" err="failed to load authentication configuration from file \"none\": open none: no such file or directory"'
  --authorization-config=none: '1 E "command failed" err="open none: no such file or directory"'
  --token-auth-file=none: '1 E "command failed" err="open none: no such file or directory"'
  --kubelet-client-certificate=none --kubelet-client-key=good.key: keeps running
  --runtime-config=x/y/z/w=true: 1 E "command failed" err="runtime-config invalid key x/y/z/w"
  --oidc-issuer-url=https://127.0.0.1:1: 1 E "command failed" err="oidc-issuer-url and oidc-client-id must be specified together when any oidc-* flags are set"
  --insecure-port=0: '1 Error: unknown flag: --insecure-port'
kube-proxy:
  --nope: '1 Error: unknown flag: --nope'
  --v=x: '1 Error: invalid argument "x" for "-v, --v" flag: strconv.ParseUint: parsing "x": invalid syntax'
  extra: '1 Error: "kube-proxy" does not take any arguments, got ["extra"]'
  --config=none: '1 E "command failed" err="failed complete: open none: no such file or directory"'
  --kubeconfig=none: '1 E "command failed" err="stat none: no such file or directory"'
  --kubeconfig=empty: '1 E "command failed" err="invalid configuration: no configuration has been provided, try setting KUBERNETES_MASTER environment variable"'
  --bind-address=x: '1 Error: invalid argument "x" for "--bind-address" flag: "x" is not a valid IP address'
