# verdict: accepted
{"services": {"a": {"image": "example/a:1", "ports": ["80:80"], "environment": {"A": "1"}}}}
