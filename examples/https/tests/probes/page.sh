# `hive test --failover` repeats this request on a surviving host. 1-https.sh verifies the certificate.
curl -fsSk -o /dev/null --resolve www.https.example:443:192.168.81.100 https://www.https.example/
